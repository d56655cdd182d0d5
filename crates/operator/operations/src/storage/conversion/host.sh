# Runs as root on the host. $1 is `copy`, `verify`, `switch` or `unmount`. The mirrored volume is mounted as for a
# restore, under an alias and with a file that keeps other containers out.
# Until `switch` renames one directory, the local volume has the data and is only read.
set -eu
action=$1 name=$2 alias=$3 hold=$4 kept=$5
exec 9>"/run/hive-convert-$name.lock"
flock 9

fail() {
    echo "$*" >&2
    exit 1
}

volumes=$(docker info --format '{{.DockerRootDir}}')/volumes
source=$volumes/$name/_data target=/var/lib/hive/volumes/$name/data container=hive-convert-$name
# Shows that the mirrored volume holds nothing but a copy.
marker=$target/../converting

is_local() {
    [ "$(docker volume inspect --format '{{.Driver}}' "$name" 2>/dev/null)" = local ]
}

mount_target() {
    docker image inspect hive-restore >/dev/null 2>&1 ||
        tar -cf - --no-recursion -C / bin lib lib64 | docker import - hive-restore >/dev/null
    [ -z "$(docker ps -q --filter "name=^$container\$")" ] || return 0
    docker rm --force "$container" >/dev/null 2>&1 || true
    docker run --detach --name "$container" --network none --log-driver none --stop-signal KILL --volume /usr:/usr:ro \
        --mount "type=volume,source=$alias,target=/volume,volume-driver=drbd,volume-nocopy" hive-restore sleep infinity >/dev/null
}

unmount_target() {
    docker rm --force "$container" >/dev/null 2>&1 || true
    docker volume rm "$alias" >/dev/null 2>&1 || true
}

# A stopped container keeps Docker from removing a volume.
require_unused() {
    tasks="docker ps -q --filter volume=$name --filter label=com.docker.swarm.task.id"
    for _ in $(seq 600); do
        [ -n "$($tasks)" ] || break
        sleep 1
    done
    $tasks --all | xargs -r docker rm >/dev/null 2>&1 || true
    users=$(docker ps --all --filter "volume=$name" --format '{{.Names}}' | xargs)
    [ -z "$users" ] || fail "remove the containers that use it first: $users"
}

# Status 24 means that files vanished, as they do while the services run.
copy() {
    nice rsync --archive --hard-links --acls --xattrs --sparse --numeric-ids --modify-window=-1 --delete-before --inplace \
        --filter='-xr security.selinux' --filter='-xr system.*' --filter='-xr trusted.SGI_ACL_*' \
        --exclude="/$hold" "$@" "$source/" "$target/" 2>"/run/$container.errors" ||
        [ "$? $action" = "24 copy" ] || fail "$(head -n 1 "/run/$container.errors")"
}

case $action in
unmount)
    unmount_target
    exit
    ;;
verify | switch) ! is_local || require_unused ;;
esac
if [ -d "$source" ]; then
    [ ! -e "$volumes/$kept" ] || fail "Docker already has a volume $kept, under which the local data would be kept"
    mount_target
    mountpoint -q "$target/.." || fail "the mirrored volume is not mounted"
    if [ ! -e "$marker" ] && [ -n "$(find "$target" -mindepth 1 ! -name "$hold" -print -quit)" ]; then
        rm -f "$target/$hold"
        fail "the mirrored volume has data too; remove it with \`hive build-volumes -D -l $name\`, or the local one with \`docker volume rm $name\`"
    fi
    touch "$marker"
    sync -f "$marker"
    case $action in
    copy) copy ;;
    verify)
        copy --checksum
        differences=$(copy --checksum --dry-run --itemize-changes)
        [ -z "$differences" ] || fail "the copy differs, so something still writes to it: $(echo "$differences" | head -n 1)"
        ;;
    switch)
        rm -f "$target/$hold"
        touch --reference "$source" "$target"
        sync -f "$target"
        mv -T "$volumes/$name" "$volumes/$kept"
        sync -f "$volumes"
        rm "$marker"
        ;;
    esac
fi
if [ "$action" = switch ]; then
    unmount_target
    ! is_local || docker volume rm "$name" >/dev/null
    [ ! -d "$volumes/$kept" ] || docker volume create "$kept" >/dev/null
fi
