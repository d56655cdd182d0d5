# Usage: create|delete SERVER EXPORT OPTIONS DIRECTORY. Mounts as Docker does, without mount.nfs.
case $5 in '' | . | .. | */*) echo "invalid directory name: $5" >&2; exit 1 ;; esac
address=$(getent ahostsv4 "$2" | awk '{ print $1; exit }')
[ -n "$address" ] || { echo "cannot resolve $2" >&2; exit 1; }
root=$(mktemp -d /run/hive-nfs.XXXXXX)
trap 'umount -l "$root" 2>/dev/null || :; rmdir "$root"' EXIT
timeout --verbose 60 mount -i -t nfs -o "addr=$address,$4" ":$3" "$root"
case $1 in
create) mkdir -p "$root/$5" ;;
delete) rm -rf --one-file-system "${root:?}/$5" ;;
esac
