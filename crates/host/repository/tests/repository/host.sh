# Turns a namespace into a host. Arguments: directory, short name, address. The machine's own files stay unchanged.
set -e
hostname "$2"
mount -t tmpfs tmpfs /run
mkdir -p /run/hive /run/sshd /run/etc/work "$1/var/lib/hive" "$1/var/log" "$1/var/tmp" "$1/home/admin"
ln -s /run "$1/var/run"
cp -r "$1/etc" /run/etc/upper
cp "$1"/*.json /run/hive
mount -t overlay -o lowerdir=/etc,upperdir=/run/etc/upper,workdir=/run/etc/work overlay /etc
mount -t overlay -o "lowerdir=$1/usr:/usr" overlay /usr
mount --bind "$1/var" /var
mount --bind "$1/home" /home
mount -t tmpfs tmpfs /root
ip link set lo up
until ip link show eth0 >/dev/null 2>&1; do sleep 0.1; done
ip address add "$3/24" dev eth0
ip link set eth0 up
hived repository agent &
if [ -e /etc/hive/repository ]; then hived repository logs & fi
exec_dockerd "$1" /run &
# PID 1 has to reap orphans.
wait
