# Functions for the first process of a host in namespaces.

# configure_network NAME ADDRESS: waits until the switch has created eth0.
configure_network() {
    hostname "$1"
    ip link set lo up
    until ip link show eth0 >/dev/null 2>&1; do sleep 0.1; done
    ip address add "$2/24" dev eth0
    ip link set eth0 up
}

# mount_files DIRECTORY: overlays /etc and /usr, and replaces /var, /home, /root and /run. The machine's files do not change.
mount_files() {
    mount -t tmpfs tmpfs /run
    mkdir -p /run/hive /run/sshd /run/etc/work "$1/var/lib/hive" "$1/var/log" "$1/var/tmp" "$1/home/admin"
    ln -s /run "$1/var/run"
    cp -a "$1/etc" /run/etc/upper
    cp "$1"/*.json /run/hive
    mount -t overlay -o lowerdir=/etc,upperdir=/run/etc/upper,workdir=/run/etc/work overlay /etc
    mount -t overlay -o "lowerdir=$1/usr:/usr" overlay /usr
    mount --bind "$1/var" /var
    mount --bind "$1/home" /home
    mount -t tmpfs tmpfs /root
}

# exec_dockerd DIRECTORY RUN [OPTION...]: data and dockerd.log are below DIRECTORY, docker.sock and docker.pid in RUN.
exec_dockerd() {
    directory=$1 run=$2
    shift 2
    mkdir -p "$run"
    exec dockerd --data-root "$directory/var/lib/docker" --exec-root "$run/docker" -H "unix://$run/docker.sock" \
        --pidfile "$run/docker.pid" --storage-driver vfs --iptables=false --ip6tables=false --bridge=none "$@" \
        >>"$directory/dockerd.log" 2>&1
}
