# Commits a row through the virtual IP. The hosts have no psql, so this sends PostgreSQL's
# StartupMessage, Query and Terminate itself.
id=${EPOCHREALTIME/./}
query="INSERT INTO kept VALUES ($id)"
printf -v length %03o $((${#query} + 5))
exec 3<>/dev/tcp/192.168.77.90/5432
printf '\0\0\0\027\0\3\0\0user\0postgres\0\0Q\0\0\0\'"$length"'%s\0X\0\0\0\4' "$query" >&3
grep -aq 'INSERT 0 1' <&3
echo "committed $id"
