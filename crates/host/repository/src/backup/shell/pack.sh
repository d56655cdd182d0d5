# Writes the content of directory $2, below the root directory $1, to standard output.
directory=$1$(resolve "$1" "$2") || exit
require_whole "$directory" || exit
pack "$directory"
status=$?
# Status 1 covers files that vanished or shrank, so the archive may lack data.
[ $status = 1 ] || exit $status
echo "files changed while they were read" >&2
