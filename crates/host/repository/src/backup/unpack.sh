# Replaces the content of directory $1 with the archive on standard input. Further arguments go to tar.
# The old content is removed only after the whole archive has been extracted.
set -e
mkdir -p "$1"
cd "$1"
shift
staging=.hive-restore
rm -rf $staging
mkdir $staging
# An archive without an entry for "." leaves the owner and mode of the directory as they are.
copy_owner_and_mode() {
    chown "$(stat -c %u:%g "$1")" "$2" && chmod "$(stat -c %a "$1")" "$2"
}
copy_owner_and_mode . $staging 2>/dev/null || true
if ! tar -xzpf - -C $staging "$@"; then
    rm -rf $staging
    echo "the data is unchanged; a restore needs free space for a second copy" >&2
    exit 1
fi
rm -rf $staging/$staging
for old in * .[!.]* ..?*; do
    # A mount point cannot be removed; it is emptied here and filled below.
    [ "$old" = $staging ] || rm -rf "./$old" || true
done
status=0
for new in $staging/* $staging/.[!.]* $staging/..?*; do
    [ -e "$new" ] || [ -L "$new" ] || continue
    if [ -e "./${new#*/}" ]; then cp -a "$new" .; else mv "$new" .; fi || status=1
done
copy_owner_and_mode $staging . 2>/dev/null || true
rm -rf $staging
sync -f . 2>/dev/null || sync
exit $status
