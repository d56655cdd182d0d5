# Puts the standby replica on the leader and the database on a follower, and creates a table.
docker() { hive ssh -t p-hive0 -- docker "$@"; }
leader() { docker node ls | grep Leader | grep -o 'p-hive[0-9]'; }

# The replicas are on the first two hosts.
until leader=$(leader) && [ "$leader" != p-hive2 ]; do
    [ -z "$leader" ] || hive fault partition p-hive2
    sleep 5
done
hive fault restore p-hive2

follower=$(echo "$leader" | tr 01 10)
runs_there() { docker service ps -f desired-state=running db | grep "$follower *Running *Running"; }
if ! runs_there; then
    docker node update --availability drain "$leader"
    until runs_there; do sleep 10; done
    docker node update --availability active "$leader"
fi
hive exec db -- psql -c 'CREATE TABLE IF NOT EXISTS kept (id bigint)'
