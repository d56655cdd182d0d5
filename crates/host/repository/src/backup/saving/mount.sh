# Mounts device $3, of type $1 and with options $2, at $4. Containers see its subdirectory $5; a volume that was never
# mounted lacks it and counts as empty. With $6, a volume that is partly restored is refused.
set -e
mount -t "$1" -o "$2" "$3" "$4"
entries=$(ls "$4")
case $entries in "" | lost+found) mount -t tmpfs none "$4"; mkdir "$4/$5" ;; esac
[ -z "$6" ] || require_whole "$4/$5"
