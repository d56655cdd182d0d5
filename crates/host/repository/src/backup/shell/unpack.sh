# Replaces the content of directory $2, below the root directory $1, with the archive on standard input.
# $3 is `in-place`, or `staged` to remove the old content only after the whole archive has been extracted.
# $4 is `first` unless an earlier attempt may have changed the data. The rest are the mount points of held volumes.
set -e
directory=$1$(resolve "$1" "$2")
method=$3 attempt=$4
shift 4
for volume; do sync -f "$volume"; done
mkdir -p "$directory/"

# Gives directory $2 the owner and mode of $1 and no ACL, which extracted files would inherit.
copy_owner_and_mode() {
    tar --numeric-owner --no-recursion -C "$1/" -cf - . | tar --numeric-owner --acls -C "$2/" -xpf - 2>/dev/null || true
}
extract() {
    archive --anchored --exclude=./$staging --no-anchored --exclude=$hold -C "$1/" -xzpf -
}
# A mount point cannot be removed; it is emptied here and filled afterwards.
remove_old_content() {
    for old in "$directory"/* "$directory"/.[!.]* "$directory"/..?*; do
        [ -e "$old" ] || [ -L "$old" ] || continue
        [ "$old" = "$1" ] || find "$old" ! -name $hold -delete || true
    done
}

if [ "$method" != staged ]; then
    remove_old_content ""
    copy_owner_and_mode "$directory" "$directory"
    extract "$directory"
else
    new=$directory/$staging
    rm -rf "$new"
    mkdir "$new"
    copy_owner_and_mode "$directory" "$new"
    if ! extract "$new"; then
        rm -rf "$new"
        [ "$attempt" != first ] || release "$@"
        echo "the data is unchanged; this restore needs free space for a second copy" >&2
        exit 1
    fi
    attributes=$(archive --no-recursion -C "$new" -cf - . | base64)
    remove_old_content "$new"
    for entry in "$new"/* "$new"/.[!.]* "$new"/..?*; do
        [ -e "$entry" ] || [ -L "$entry" ] || continue
        if [ -e "$directory/${entry##*/}" ]; then cp -a "$entry" "$directory/"; else mv "$entry" "$directory/"; fi
    done
    rm -rf "$new"
    copy_owner_and_mode "$directory" "$directory"
    # A network file system may refuse to change its top directory; tar has then said so.
    echo "$attributes" | base64 -d | archive -C "$directory/" -xpf - || true
fi
sync -f "$directory/"
for volume; do sync -f "$volume"; done
release "$@"
