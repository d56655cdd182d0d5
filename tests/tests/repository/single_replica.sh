# build-volumes mirrors nothing on one host, so this writes the record of a volume with a single replica.
set -e
: "${name:=data}" "${id:=2}" "${file_system:=xfs}"
export name
state='{"turn":1,"size":335544320,"on_no_quorum":"io-error","hosts":{"p-hive0":{"node_id":0,"kind":"copy"}},
"birth":"unborn","lease":{"holder":null,"current":[],"epoch":0}}'
docker config inspect hive.volume-secret >/dev/null 2>&1 || printf %032d 7 | docker config create hive.volume-secret -
echo '{"version":1,"name":"'$name'","birthmark":"000000000000000'$id'","id":'$id',"file_system":"'$file_system'","group":"drbdvg",
"pool":"drbdpool","module":"drbd84","peers":1,"secret":"hive.volume-secret"}' |
  docker config create -l hive.volume.version=1 -l "hive.volume.state=$state" hive.volume.$name -
# Without a peer, only a forced promotion makes the replica UpToDate.
timeout 200 sh -c 'until docker config inspect hive.volume.$name | grep -q minting; do sleep 2; done'
drbdsetup primary $id --force
drbdsetup secondary $id
timeout 200 sh -c 'until docker config inspect hive.volume.$name | grep -q formatted; do sleep 2; done'
