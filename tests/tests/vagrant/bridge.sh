# Runs in private mount, network and PID namespaces.
mkdir -p overlay/qemu
echo 'allow br-test' >overlay/qemu/bridge.conf
mount -t overlay -o "lowerdir=$PWD/overlay:/etc" overlay /etc
ip link set lo up
"$HIVE" build-infra 2>&1 | grep 'cannot connect to bridge br-test'

ip link add br-test up type bridge
ip address add 192.168.56.1/24 dev br-test
"$HIVE" run --no-wait
"$HIVE" run
test "$(ip -brief link show master br-test | wc -l)" = 1
ssh -F .hive/private/ssh_config -o HostName=192.168.56.4 -p 22 p-hive0 true
