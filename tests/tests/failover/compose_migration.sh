# A stack with a local volume is adopted with `build` and a mirrored volume, by the commands that hive prints.
image=$(hive docker service inspect --format '{{.Spec.TaskTemplate.ContainerSpec.Image}}' hive-proxy)
mkdir -p apps/notes
cat >apps/notes/compose.yml <<END
services:
  app: {image: "$image", build: ., command: sleep 1d, init: true, user: root, volumes: ["data:/notes"]}
volumes: {data: {}}
END
printf 'FROM %s\nENV BUILT=yes\n' "$image" >apps/notes/Dockerfile
hive stack deploy --with-registry-auth apps/notes/compose.yml
hive exec notes_app -- touch /notes/kept
host=$(hive docker service ps -f desired-state=running --format '{{.Node}}' notes_app)

echo '{plugin: hive_services, stacks: {notes: {file: apps/notes, volumes: {data: {size: 32M}}}}}' >inventory/notes.yml
hive build-volumes --plan 2>&1 | grep 'choose another name'
sed -i 's/32M/32M, name: notes/' inventory/notes.yml
hive apply --yes 2>&1 | tee refusal
grep 'volume notes is empty' refusal
eval "$(grep -o 'hive docker service scale[^`]*' refusal)"
while [ "$(hive ssh -t "$host" -- docker ps -q -f name=notes_app)" ]; do sleep 1; done
eval "$(grep -o 'hive volumes import[^`]*' refusal | sed "s/HOST/$host/") --yes"
hive apply --yes
hive exec notes_app -- sh -c 'ls /notes/kept && grep "^/dev/drbd.* /notes " /proc/mounts && printenv BUILT'
