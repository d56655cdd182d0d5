# Ordinary work on a test copy: `SCENARIO PRIMARY LEADER`. It runs on the operator's machine.
# Status 77 means that the stage has nothing to which it applies. A line `restarts SERVICE VOLUME...` announces an
# intended restart. The events `pause` and `restart` in a host's journal delimit when Docker may fail requests.
set -eu -o pipefail
scenario=$1 primary=$2 leader=$3
id=hive-chaos

inapplicable() { echo "$1" >&2; exit 77; }

# on HOST SCRIPT: whatever could outlast a broken connection ends by itself.
on() { hive ssh -t "$1" -- "sudo -n bash -eu -o pipefail -s" <<<"$2"; }

everywhere() {
    local host pids=()
    for host in $HIVE_TEST_HOSTS; do
        on "$host" "$1" &
        pids+=($!)
    done
    for pid in "${pids[@]}"; do wait "$pid"; done
}

# deploy IMAGE VERSION: three tasks in an overlay network that run the hosts' own `sleep`.
deploy() {
    hive stack deploy --quiet "${@:3}" -f - $id <<END
services:
  idle:
    image: $1
    command: [sleep, infinity]
    environment: {VERSION: "$2"}
    stop_grace_period: 1s
    volumes: ["/usr:/usr:ro"]
    deploy: {replicas: 3}
END
}

empty_image="tar -C / -c bin lib lib64 | docker import - $id:empty >/dev/null"

case $scenario in
busy)
    everywhere "$empty_image
        docker run --rm --network none -v /usr:/usr:ro -v /var/tmp:/scratch $id:empty timeout 60 sh -c '
            for _ in \$(seq \$((\$(nproc) * 8))); do sha256sum /dev/zero & done
            while :; do dd if=/dev/zero of=/scratch/$id bs=1M count=256 conv=fsync status=none; done' &
        for pool in /dev/mapper/*_tdata; do
            [ ! -e \$pool ] || timeout 60 sh -c \"while :; do dd if=\$pool of=/dev/null bs=1M iflag=direct status=none; done\" &
        done
        wait %1 || [ \$? = 124 ]
        wait; rm /var/tmp/$id; docker rmi $id:empty >/dev/null"
    ;;
pause-docker)
    for host in $HIVE_TEST_HOSTS; do
        on "$host" 'pid=$(systemctl show -P MainPID docker)
            systemd-cat -t hive-chaos echo dockerd is paused EVENT=pause STEP=start
            systemd-run -q --wait --collect -p "ExecStopPost=kill -CONT $pid" sh -c "kill -STOP $pid; sleep 8"
            systemd-cat -t hive-chaos echo dockerd continues EVENT=pause STEP=end
            sleep 10'
    done
    ;;
election)
    # The followers start an election after 10 to 20 s without a message from the leader.
    on "$leader" "systemd-run -q --wait --collect -p 'ExecStopPost=nft delete table inet $id' sh -c '
        nft \"add table inet $id; add chain inet $id out { type filter hook output priority -400; }\"
        for port in sport dport; do nft add rule inet $id out oifname != lo tcp \$\$port 2377 drop; done
        sleep 21'"
    ;;
build)
    hive images ls >/dev/null 2>&1 || inapplicable 'the stage has no registry to pull from'
    on "$primary" "programs=\$(echo /usr/bin/{sh,head,sha256sum})
        tar -C / -ch \$programs \$(ldd \$programs | grep -o '/lib[^ ]*' | sort -u) 2>/dev/null | docker import - $id:base >/dev/null
        printf 'FROM $id:base\nRUN [\"/usr/bin/sh\", \"-c\", \"head -c 64M /dev/urandom >/data; sha256sum /data\"]\n' |
            DOCKER_BUILDKIT=0 docker build -q --no-cache --network none --cpu-shares 256 -t $id:built -"
    archive=$HIVE_TEST_RESULTS/image.tar
    on "$primary" "docker save $id:built; docker rmi $id:built $id:base >/dev/null" >"$archive"
    image=$(hive images push "$archive" $id:built)
    rm "$archive"
    hive stack deploy --quiet --with-registry-auth -f - $id <<<"services: {idle: {image: '$image', deploy: {replicas: 0}}}"
    everywhere "docker images --digests | grep $id >/dev/null"
    hive stack rm --yes $id
    ;;
backup)
    hive backup run
    ;;
verify)
    volume=$(on "$primary" "awk '\$1 ~ \"^/dev/drbd\" { sub(\".*/\", \"\", \$2); print \$2; exit }' /proc/mounts")
    [ -n "$volume" ] || inapplicable 'no mirrored volume is mounted'
    services=$(on "$primary" "docker ps -f volume=$volume --format '{{.Label \"com.docker.swarm.service.name\"}}' | sort -u")
    # At this rate it lasts as long as that of a large volume.
    on "$primary" "case \$(head -n 1 /proc/drbd) in *' 8.'*) options=disk-options ;; *) options=peer-device-options ;; esac
        drbdadm \$options --c-plan-ahead=0 --resync-rate=250k $volume
        drbdadm verify $volume"
    trap 'everywhere "! drbdadm role $volume >/dev/null 2>&1 || drbdadm adjust $volume"' EXIT
    for service in $services; do
        on "$leader" "docker service inspect -f 'restarts $service{{range .Spec.TaskTemplate.ContainerSpec.Mounts}} {{.Source}}{{end}}' $service
            systemd-cat -t hive-chaos echo $service is redeployed EVENT=restart STEP=start
            docker service update --quiet --force $service
            systemd-cat -t hive-chaos echo $service has converged EVENT=restart STEP=end"
    done
    on "$primary" "sleep 20; drbdsetup status $volume | grep Verify"
    on "$leader" "docker node ls -q | xargs docker node inspect -f '{{index .Spec.Labels \"hive.volume.$volume\"}}'" |
        grep -x stale && { echo "the deployment made a replica of $volume stale"; exit 1; }
    exit 0
    ;;
deploy)
    everywhere "$empty_image"
    for version in 1 2; do deploy $id:empty $version --resolve-image never; done
    hive stack rm --yes $id
    ;;
rotate-keys)
    hive keys rotate all --finish
    ;;
*) exit 2 ;;
esac
