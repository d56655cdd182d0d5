hive init mysite
hive check                                 # validate the site offline
hive check --strict                        # fail on warnings too
hive plan -s production
hive apply                                 # show the plan, ask once, and apply it
hive apply -s production --yes
hive apply --upgrade                       # also install a changed host image
hive secret set api_key < key.txt
hive -s production secret edit .env
hive operators sync                        # after editing `operators` in the inventory
hive lock --update                         # select the newest packages
hive audit -s production --lock-only --fixable
hive bake --plan                           # show what would be rebuilt, and why
hive bake --format ova
hive seed p-hive0 --disk p-hive0.qcow2
hive run p-hive0                           # boot one local VM
hive run --stop
hive ssh -t p-hive0 -- uptime
hive ssh -t p-hive0 -L 8080:192.168.77.4:80
hive status --watch
hive upgrade --plan                        # changed packages and settings, and the downtime
hive upgrade -l p-hive2                    # one host first
hive upgrade --rollback
hive reboot -l p-hive0
hive retire p-hive0 --plan
hive keys rotate ca
hive volumes move dbdata --from p-hive0 --to p-hive2
hive volumes snapshot create dbdata before-17
hive volumes snapshot restore dbdata before-17
hive volumes import dbdata --from old:shop_dbdata            # while the old service runs
hive volumes import dbdata --from old:shop_dbdata --final    # after stopping it
hive volumes export dbdata --to dbdata.tar.gz
hive volumes verify dbdata
hive volumes accept dbdata --on p-hive1
hive doctor volumes --fix                  # run the safe steps after confirmation
hive doctor failover --pull-plug           # you cut the power
hive found --without p-hive2
hive recover p-hive1
hive deploy web=1.4.2 worker=1.4.2
hive stack deploy compose.yml shop --plan
hive stack deploy -f base.yml -f production.yml shop
hive images push app.tar app:1.4
hive bundle create site.bundle
hive ps web --all                          # including finished tasks
hive logs web -f --tail 20
hive logs --history web --since 2d
hive backup run -l db
hive backup restore -l db
hive exec -it web.2 -- sh
hive job run web invoices                  # run a scheduled job now
hive job run web -- bin/reindex all
hive cp web:/etc/nginx conf
hive forward db 5432                       # then connect to localhost:5432
hive rollback web
hive docker service ls
hive test web --hosts 1                    # tests/web.sh on one host
hive test --failover --cut leader
hive test --chaos --scenario busy,election
hive fault power-cut p-hive0
hive set stage staging
hive cache gc --older-than 30              # remove entries unused for 30 days
