# Loads the installer. Standard input: the kernel of $1 bytes, then the initrd of $2 bytes. $3: the command line.
directory=$(mktemp -d /var/tmp/hive-takeover.XXXXXX)
trap 'rm -r "$directory"' EXIT
trap 'exit 1' HUP INT PIPE TERM
cd "$directory"
dd of=linux bs="$1" count=1 iflag=fullblock status=none
cat >initrd
[ "$(wc -c <initrd)" = "$2" ] || { echo 'the upload is incomplete' >&2; exit 1; }
sync initrd
# A kernel may have only one of the two system calls.
kexec --kexec-file-syscall --load linux --initrd=initrd --command-line="$3" ||
    kexec --kexec-syscall --load linux --initrd=initrd --command-line="$3"
