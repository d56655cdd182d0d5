# Replaces the content of the held volume $1/volume with snapshot $2. $3 is `first` unless an earlier attempt may have
# changed the data. Standard input has restic's environment, which thus appears in no command line or container.
set -e
while IFS= read -r -d '' variable; do export "$variable"; done
volume=$1/volume
sync -f "$volume"
export -f exec_restic
# restic would retry for 15 minutes.
if ! timeout 120 bash -c 'exec_restic --no-lock cat config' >/dev/null; then
    [ "$3" != first ] || release "$volume"
    echo "the data is unchanged; this host cannot open the restic repository" >&2
    exit 1
fi
# restic compares the content of existing files and writes what differs. $1 has nothing but the volume.
restore() {
    # Each connection takes memory, and two are as many as restic uses for a local repository.
    exec_restic ${HIVE_GATEWAY:+--option=rest.connections=2} --no-lock --quiet restore --sparse --delete \
        --exclude "/volume/$hold" --target "$1" "$2" 2>&1 | tail -n 20
    return "${PIPESTATUS[0]}"
}
# Files that are linked now may be separate in the snapshot.
find "$volume" -type f -links +1 -delete
if ! messages=$(restore "$@"); then
    # Files that the snapshot lacks are deleted last, so they may have taken the space.
    if [[ $messages != *"no space left"* ]]; then
        echo "$messages" >&2
        exit 1
    fi
    find "$volume" -mindepth 1 ! -path "$volume/$hold" -delete
    restore "$@" >&2
fi
sync -f "$volume"
release "$volume"
