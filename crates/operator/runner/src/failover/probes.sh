# Each function runs one probe, and prints the probe's number whenever a request succeeds. A script's failures are
# printed too.

# `pause` waits on a pipe that stays empty, because a `sleep` process is costly under emulation.
exec {empty}<> <(:)
pause() { read -r -t "$1" -u "$empty"; }

# address NUMBER IP
address() {
    ping -n -i 0.2 "$2" | while read -r line; do
        [[ $line != *' bytes from '* ]] || echo "$1"
    done
}

# volume NUMBER MINOR: commits a new time stamp of the root directory, if the volume is mounted here.
volume() {
    while :; do
        while read -r device path _; do
            [ "$device" = "/dev/drbd$2" ] || continue
            touch -c "$path" && sync "$path" && echo "$1"
            break
        done </proc/mounts
        pause 0.5
    done
}

# script NUMBER TEXT: attempts overlap, so that one that hangs does not delay the next. More than three could overload
# an emulated host.
script() {
    local attempts=()
    for ((slot = 0; ; slot = (slot + 1) % 3)); do
        [ -z "${attempts[slot]}" ] || wait "${attempts[slot]}"
        (timeout -k 1 5 bash -ec "$2" </dev/null >&2 && echo "$1" || echo "failed $1") &
        attempts[slot]=$!
        pause 1
    done
}

# sequential NUMBER TEXT: one attempt at a time. Overlapping attempts would queue up on a busy host until all of them
# time out.
sequential() {
    while :; do
        timeout -k 1 30 bash -ec "$2" </dev/null >&2 && echo "$1" || echo "failed $1"
        pause 1
    done
}
