# Puts the database on the leader and commits a row.
docker() { hive ssh -t p-hive0 -- docker "$@"; }
leader() { docker node ls | grep Leader | grep -o 'p-hive[0-9]'; }

# The replicas are on the first two hosts.
until leader=$(leader) && [ "$leader" != p-hive2 ]; do
    [ -z "$leader" ] || hive fault partition p-hive2
    sleep 5
done
hive fault restore p-hive2

if ! docker service ps -f desired-state=running db | grep "$leader"; then
    other=$(echo "$leader" | tr 01 10)
    docker node update --availability drain "$other"
    until docker service ps -f desired-state=running db | grep "$leader *Running *Running"; do sleep 10; done
    docker node update --availability active "$other"
fi
hive exec db -- psql -c 'CREATE TABLE IF NOT EXISTS kept AS SELECT 42'
