# Resyncs an empty thin volume over the loopback interface, and prints whether the target stayed thin.
# drbdadm has no configuration for these resources and would veto the resync.
printf /bin/true >/sys/module/drbd/parameters/usermode_helper
minor=100
for granularity in 1048576 131072; do
    source=$((minor++)) target=$((minor++))
    for own in $source $target; do
        disk=/dev/drbdvg/test$own
        lvcreate -T drbdvg/drbdpool -V 32M -n test$own
        drbdmeta --force $own v08 $disk internal create-md
        drbdsetup new-resource test$own
        drbdsetup new-minor test$own $own 0
        drbdsetup attach $own $disk $disk internal --rs-discard-granularity=$granularity --c-plan-ahead=0 --resync-rate=100M
        drbdsetup connect test$own 127.0.0.1:7$own 127.0.0.1:7$((source + target - own)) --protocol=C \
            --connect-int=3 --ping-int=3 --timeout=40 --ping-timeout=20 --socket-check-timeout=5
    done >&2
    timeout 60 sh -c "until drbdsetup cstate $source | grep -q Connected; do sleep 1; done"
    drbdsetup primary $source --force
    timeout 60 sh -c "until drbdsetup dstate $target | grep -q ^UpToDate; do sleep 1; done"
    echo $granularity
    lvs --noheadings -o data_percent drbdvg/test$target | awk '{print ($1 > 90 ? "full" : $1 < 10 ? "thin" : $1)}'
done
