# Freezes the file system mounted at $1 after a first line of input, and thaws it after a second one, at the end of the
# input, or after $2 seconds. Exits with status 0 only if it stayed frozen until the second line.
trap '' HUP INT PIPE TERM
{ echo -1000 >/proc/self/oom_score_adj; } 2>/dev/null
# This keeps it mounted: a file system that is unmounted while it is frozen never releases its device.
exec 3<"$1" || exit
directory=/proc/self/fd/3
if [ "$(stat -Lc %d $directory $directory/.. | uniq | wc -l)" != 2 ]; then
    echo "$1 is not mounted" >&2
    exit 1
fi
echo ready
read -r || exit
SECONDS=0
fsfreeze --freeze $directory || exit
echo frozen
left=$(($2 - SECONDS))
[ $left -gt 0 ] && read -r -t $left
status=$?
fsfreeze --unfreeze $directory && [ $status = 0 ]
