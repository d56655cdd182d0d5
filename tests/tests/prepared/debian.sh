# Builds a stock Debian disk for UEFI at $1, from this machine's release and mirror. Runs as root in an empty directory.
PATH=$PATH:/usr/sbin
. /etc/os-release
mirror=$(apt-get indextargets --format '$(REPO_URI)' 'Label: Debian' "Codename: $VERSION_CODENAME" | head -n 1)
mmdebstrap --quiet --variant=essential --dpkgopt=force-unsafe-io \
    --include=linux-image-cloud-amd64,initramfs-tools,zstd,systemd-sysv,systemd-boot-efi,dbus,openssh-server,ifupdown,kexec-tools \
    "$VERSION_CODENAME" root "deb $mirror $VERSION_CODENAME main"

echo 'root:two "words"' | chroot root chpasswd
echo 'PermitRootLogin yes' >root/etc/ssh/sshd_config.d/root.conf
echo 'nameserver 10.0.2.53' >root/etc/resolv.conf
echo stock >root/etc/hostname
cat >root/etc/network/interfaces <<END
auto eth0 eth0.30
iface eth0 inet static
    address 10.0.2.15/24
    gateway 10.0.2.2
    mtu 1400
iface eth0.30 inet static
    address 198.51.100.4/24
    up ip route add 198.18.0.0/24 via 198.51.100.1
END

mkdir -p esp/EFI/BOOT esp/loader/entries
cp root/usr/lib/systemd/boot/efi/systemd-bootx64.efi esp/EFI/BOOT/BOOTX64.EFI
cp root/boot/vmlinuz-* esp/linux
cp root/boot/initrd.img-* esp/initrd
printf 'linux /linux\ninitrd /initrd\noptions root=LABEL=stock rw console=ttyS0 net.ifnames=0 quiet\n' >esp/loader/entries/debian.conf
truncate -s 8G disk
printf 'label: gpt\n1MiB,128MiB,U\n,,L\n' | sfdisk --quiet disk
mformat -i disk@@1M -F -T 262144 -c 1 ::
mcopy -s -i disk@@1M esp/* ::
mkfs.ext4 -qF -L stock -d root -E nodiscard,offset=$((129 << 20)) disk 3G
mv disk "$1"
