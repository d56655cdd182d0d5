#!/hive/busybox sh
# Applies a DHCP lease, then prints the boot server and the boot file.
[ "$1" = bound ] || exit 0
/hive/busybox ip address add "$ip/${mask:-24}" dev "$interface"
[ -z "$router" ] || /hive/busybox ip route replace default via "${router%% *}" dev "$interface"
/hive/busybox mkdir -p /etc
for server in $dns; do echo "nameserver $server"; done >/etc/resolv.conf
echo "${siaddr:-${tftp:-$serverid}} ${boot_file:-$bootfile}"
