# Runs restic with the arguments after those of mount.sh, in a directory that has the volume's files in `volume`.
# That is the name of the mount point in a restore, which therefore sets the owner and mode of the top directory too.
mkdir -p "$4.top/volume"
mount --bind "$4/$5" "$4.top/volume"
cd "$4.top"
shift 6
exec_restic "$@" volume
