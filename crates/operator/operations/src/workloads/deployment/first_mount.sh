# Prints `empty` if volume $1 of driver $2 has no files, and then gives it the owner $3, if that is set.
set -eu
# As in a restore, the container has only the host's programs.
docker image inspect hive-restore >/dev/null 2>&1 ||
    tar -cf - --no-recursion -C / bin lib lib64 | docker import - hive-restore >/dev/null
exec docker run --rm --network none --log-driver none --volume /usr:/usr:ro \
    --mount "type=volume,source=$1,target=/volume,volume-driver=$2,volume-nocopy" hive-restore sh -euc '
    first=$(find /volume -mindepth 1 -print -quit)
    [ -z "$first" ] || exit 0
    [ -z "$1" ] || { chown "$1" /volume; sync -f /volume; }
    echo empty' sh "$3"
