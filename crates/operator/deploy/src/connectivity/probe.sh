# Functions that probe the path to a peer. Each result is a line of JSON.

# listen PORTS: record the UDP probes that pass the host's firewall, and keep them from the real listeners.
listen() {
    nft -f - <<END
table ip hive_probe
delete table ip hive_probe
table ip hive_probe {
    set seen { type ipv4_addr . inet_service; flags dynamic; }
    chain input {
        type filter hook input priority 10;
        udp dport { $1 } @th,64,64 0x686976652d646f63 add @seen { ip saddr . udp dport } drop
    }
}
END
}

# send ADDRESS PORT
send() {
    for _ in 1 2 3; do
        printf hive-doc >"/dev/udp/$1/$2" || true
        sleep 0.2
    done 2>/dev/null
}

# received ADDRESS PORT
received() {
    local open=false
    [[ $(nft list set ip hive_probe seen) == *[[:space:]]"$1 . $2"[,\ ]* ]] && open=true
    echo "{\"udp\": {\"from\": \"$1\", \"port\": $2, \"open\": $open}}"
}

# tcp ADDRESS PORT: a refused connection also shows that the path is open.
tcp() {
    local error open=false
    if error=$(LC_ALL=C timeout 5 bash -c ": </dev/tcp/$1/$2" 2>&1) || [[ $error == *refused* ]]; then
        open=true
    fi
    echo "{\"tcp\": {\"to\": \"$1\", \"port\": $2, \"open\": $open}}"
}

# passes ADDRESS SIZE
passes() {
    ping -n -c 1 -i 0.2 -w 1 -M do -s $(($2 - 28)) "$1" >/dev/null 2>&1
}

# The MTU that the kernel uses for an address, including what path MTU discovery has learned.
kernel_mtu() {
    local route
    route=$(ip route get "$1")
    [[ $route =~ dev\ ([^ ]+) ]] && route+=$(ip link show "${BASH_REMATCH[1]}")
    [[ $route =~ mtu\ ([0-9]+) ]] && echo "${BASH_REMATCH[1]}" || echo 1500
}

# mtu ADDRESS: bisect for the largest packet that passes; 0 if none does.
mtu() {
    local low=0 high middle docker=1500 tunnel=false
    [[ $(ip route get "$1") == *" dev hive-wg "* ]] && tunnel=true
    high=$(kernel_mtu "$1")
    if passes "$1" "$high" || passes "$1" "$high"; then
        low=$high
    elif passes "$1" 576; then
        low=576
        while ((high - low > 1)); do
            middle=$(((low + high) / 2))
            if passes "$1" $middle; then low=$middle; else high=$middle; fi
        done
    fi
    [[ $(cat /etc/docker/daemon.json 2>/dev/null) =~ \"mtu\":\ *([0-9]+) ]] && docker=${BASH_REMATCH[1]}
    echo "{\"mtu\": {\"to\": \"$1\", \"path\": $low, \"kernel\": $(kernel_mtu "$1"), \"docker\": $docker, \"tunnel\": $tunnel}}"
}
