# Writes the content of directory $1 to standard output. Runs with GNU tar and with BusyBox.
cd "$1" || exit
tar -czf - .
status=$?
# Only in GNU tar does status 1 mean that a file changed while it was read; the archive is complete.
case $status:$(tar --version 2>/dev/null) in
1:*"GNU tar"*) exit 0 ;;
esac
exit $status
