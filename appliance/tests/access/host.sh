# Turns a namespace into a host. Arguments: directory, short name, address, hived. The machine's files stay unchanged.
set -e
hostname "$2"
mount -t tmpfs tmpfs /run
mkdir -p /run/hive /run/sshd /run/etc/work "$1/var/lib/hive" "$1/var/log" "$1/var/tmp"
ln -s /run "$1/var/run"
cp -a "$1/etc" /run/etc/upper
cp "$1"/*.json /run/hive
mount -t overlay -o lowerdir=/etc,upperdir=/run/etc/upper,workdir=/run/etc/work overlay /etc
mount -t overlay -o "lowerdir=$1/usr:/usr" overlay /usr
mount --bind "$4" /usr/bin/hived.real
mount --bind "$1/var" /var
mount -t tmpfs tmpfs /home
mount -t tmpfs tmpfs /root
install -d -o docker-registry /var/lib/docker-registry
ip link set lo up
until ip link show eth0 >/dev/null 2>&1; do sleep 0.1; done
ip address add "$3/24" dev eth0
ip link set eth0 up
for unit in hived hive-agent hive-logs; do systemctl start $unit; done
exec_dockerd "$1" /run &
# PID 1 has to reap orphans.
while :; do sleep 1d; done
