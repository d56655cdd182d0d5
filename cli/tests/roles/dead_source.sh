# Imports the image `dead-source`: real apt and dpkg, no /usr/bin/python3, one archive that has it and one that is gone.
set -eu
mkdir old
tar -xf base.tar -C old
programs="/usr/bin/apt-get /usr/bin/dpkg /usr/bin/dpkg-deb /usr/bin/dpkg-split /usr/bin/dpkg-query /usr/lib/apt/methods/file
    /usr/lib/apt/methods/copy /usr/lib/apt/methods/store $(command -v tar)"
libraries=$(ldd $programs | grep -o '/[^ :]* (' | tr -d ' (' | sort -u)
rm old/bin/tar old/bin/dpkg old/bin/dpkg-deb
cp -rL --parents $programs $libraries /usr/share/dpkg old
cd old
mkdir -p etc/apt/apt.conf.d var/lib/dpkg/updates var/lib/dpkg/info var/lib/apt/lists/partial var/cache/apt/archives/partial \
    var/log/apt archive ../python3/DEBIAN ../python3/usr/bin
touch var/lib/dpkg/status
echo 'root:x:0:' > etc/group
echo 'DPkg::Options:: "--force-bad-path";' > etc/apt/apt.conf.d/path
mv usr/bin/python3 ../python3/usr/bin
printf '%s\n' 'Package: python3' 'Version: 1' 'Architecture: all' 'Maintainer: none' 'Description: test' > ../python3/DEBIAN/control
dpkg-deb -Znone -b ../python3 archive/python3.deb
{
    cat ../python3/DEBIAN/control
    echo "Filename: ./python3.deb"
    echo "Size: $(stat -c %s archive/python3.deb)"
    echo "SHA256: $(sha256sum < archive/python3.deb | cut -c -64)"
} > archive/Packages
printf '%s\n' 'deb [trusted=yes] file:/archive ./' 'deb file:/gone stable main' > etc/apt/sources.list
tar -c . | docker import - dead-source
