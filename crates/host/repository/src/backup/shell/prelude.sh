# Shared by the scripts that read and write directories. They run with the host's GNU tools.
staging=.hive-restore
hold=.hive-restoring

# Owners are those of containers, so the host's user names do not apply. ACLs are extended attributes.
archive() {
    tar --numeric-owner --xattrs --xattrs-include='*' "$@"
}

# Writes directory $1 to standard output. Unchanged files yield the same bytes every night, so that restic stores them once:
# members have a fixed order and no access time, and gzip resynchronizes after a change.
pack() {
    archive --sparse --sort=name --pax-option=delete=atime,delete=ctime -I 'gzip --rsyncable' -C "$1/" -cf - .
}

# Prints path $2 without symbolic links, as a process whose root directory is $1 would resolve it.
resolve() {
    rest=$2 path= links=0
    while [ -n "$rest" ]; do
        part=${rest%%/*}
        case $rest in */*) rest=${rest#*/} ;; *) rest= ;; esac
        case $part in
        "" | .) ;;
        ..) path=${path%/*} ;;
        *)
            if [ ! -L "$1$path/$part" ]; then
                path=$path/$part
            elif [ $((links += 1)) -gt 40 ]; then
                echo "$2: too many levels of symbolic links" >&2
                return 1
            else
                rest=$(readlink "$1$path/$part")/$rest
                case $rest in /*) path= ;; esac
            fi
            ;;
        esac
    done
    printf '%s\n' "$path"
}

# Fails if directory $1 holds part of a restore.
require_whole() {
    for name in $staging $hold; do
        if [ -e "$1/$name" ]; then
            echo "the directory contains $name from an unfinished restore; restore it again, or remove $name if the data is complete" >&2
            return 1
        fi
    done
}

# Lets the volume driver mount these volumes for services again.
release() {
    for volume; do
        modified=$(stat -c %y "$volume")
        rm -f "$volume/$hold"
        touch -m -d "$modified" "$volume"
        sync -f "$volume"
    done
}
