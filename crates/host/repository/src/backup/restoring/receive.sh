# Runs one pass of an import in the receiver. The other end is the CLI's `endpoint.sh`, or an archive.
set -e
directory=$1 complete=$2 differs=$3 pass=${4%:*} progress=$5 strip=
case $4 in *:*) strip=${4#*:} ;; esac
cd "$directory"
rm -f "$complete"
# The hold must survive a power failure before any file changes.
sync -f $hold
exec 3<&0 4>&1 >&2

# Sets $source_inodes.
read_greeting() {
    read -r greeting source_inodes
    [ "$greeting" = hive-source ] || { echo "the source's login scripts print text, which corrupts the transfer"; exit 1; }
}

# rsync does not notice files that are hard links of each other only here, but they change the number of inodes.
links_match() {
    [ "$(find . -path ./lost+found -prune -o ! -type d ! -path ./$hold -printf '%i\n' | sort -uT / | wc -l)" = "$source_inodes" ]
}

# The remote shell gets `HOST rsync --server --sender FLAGS ...`. It sends the flags, then relays the connection,
# and exits with the sender because rsync waits for that.
# Deleting first and writing in place need no space for a second copy.
pull() {
    rsync --rsh='sh -c "echo $4 >&4; exec 5<&0; cat <&5 >&4 & exec cat <&3 2>&- 4>&-"' --blocking-io \
        --archive --hard-links --acls --xattrs --sparse --numeric-ids --modify-window=-1 --delete-before --inplace \
        --filter='-xr security.selinux' --filter='-xr system.*' --filter='-xr trusted.SGI_ACL_*' \
        --exclude=/$hold --exclude=/lost+found "$@" source:./ ./
}

# Status 24 means that files vanished, as they do while the source is in use.
copy() {
    pull --human-readable --info=stats1${progress:+,progress2} "$@" || [ $? = 24 ]
}

extract() {
    # Unlike --strip-components, this gives the volume the owner and mode of the innermost stripped directory.
    [ -z "$strip" ] || set -- "$@" --transform='s|^/*\([^/]\+/*\)\{1,'"$strip"'\}|./|S'
    find . -mindepth 1 ! -path ./$hold -delete
    # Removes the default ACL, which the files would inherit.
    tar --numeric-owner --no-recursion -cf - . | tar --numeric-owner --acls -xpf -
    archive --xattrs-exclude=security.selinux --xattrs-exclude='trusted.SGI_ACL_*' --exclude=$hold \
        "$@" -xpf - 2>/messages || { tail /messages; exit 1; }
    # tar only warns when it cannot set an attribute.
    if grep -m 10 ': Cannot ' /messages; then exit 1; fi
}

case $pass in
copy)
    read_greeting
    copy
    ;;
repair)
    read_greeting
    # sort delays the removal, which changes the link counts.
    links_match || find . ! -type d -links +1 -print0 | sort -zT / | xargs -0r rm
    copy --checksum
    ;;
verify)
    read_greeting
    pull --dry-run --checksum --itemize-changes >/differences
    links_match || echo "the hard links differ" >>/differences
    [ ! -s /differences ] || { head /differences; exit "$differs"; }
    ;;
extract) extract ;;
extract-gzip) extract --gzip ;;
*) echo "unknown pass $pass"; exit 1 ;;
esac
sync -f .
case $pass in verify | extract*) touch "$complete" ;; esac
