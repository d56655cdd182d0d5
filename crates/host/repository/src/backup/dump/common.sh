# The start of the scripts that run in a database's container. They need only a POSIX shell and the database's clients.

# How long a server may take to accept connections, in seconds.
start_limit=300

fail() {
    printf '%s\n' "$*" >&2
    exit 1
}

# Prints the first of these variables that is set: directly, or as a file in NAME_FILE or in linuxserver's FILE__NAME.
value() {
    for name; do
        eval "direct=\${$name-} file=\${${name}_FILE:-\${FILE__$name-}}"
        [ -z "$direct" ] || { printf %s "$direct"; return; }
        [ -z "$file" ] || { cat "$file"; return; }
    done
}

# Starts a part of the dump.
part() {
    printf '\n-- %s %s\n' "$boundary" "$*"
}

# Calls `find_login` until it succeeds. It sets `is_starting` if another attempt may succeed, and `problem` to the cause.
log_in() {
    waited=0 refusals=0
    until is_starting=; find_login; do
        # The temporary server of an initialization may stop between the check of its port and the login.
        [ -n "$is_starting" ] || [ $((refusals += 1)) -le 2 ] || fail "$problem"
        [ $((waited += 1)) -le $start_limit ] || fail "$problem"
        sleep 1
    done
}

# Runs a command, and calls `interrupt` before it fills the file system of directory $1, which would stop the server.
sparing() {
    directory=$1
    shift
    (
        # A child that outlived this shell would be adopted by the server, if that is process 1.
        trap 'exit 0' TERM
        while sleep 0.2; do
            df -Pk "$directory" 2>/dev/null | tail -n 1 | {
                read -r _ total _ free _ && [ "$free" -lt $((total / 20)) ] && [ "$free" -lt 1048576 ]
            } || continue
            interrupt
            [ -n "${is_reported-}" ] || echo "the volume has no space for a second copy of the databases; raise its size" >&2
            is_reported=yes
        done
    ) </dev/null >/dev/null &
    watcher=$!
    "$@"
    status=$?
    kill $watcher 2>/dev/null
    wait $watcher 2>/dev/null
    return $status
}
