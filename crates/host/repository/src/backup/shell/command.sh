# Runs the command $1 of `backup_scripts`, in which a pipeline fails if any of its commands does.
if (set -o pipefail) 2>/dev/null; then
    exec sh -o pipefail -c "$1"
elif command -v bash >/dev/null; then
    # The command was written for sh, whose echo interprets backslashes if it is dash.
    exec bash --posix -O xpg_echo -o pipefail -c "$1"
fi
echo "the image's sh cannot detect a failure within a pipeline, and the image has no bash; write to a file instead of a pipe, or add bash" >&2
exit 1
