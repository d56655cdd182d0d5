hive_timezone: ../../etc/shadow
hive_locale: 5
hive_ntp_servers: [ntp1.example.com, "not a host"]
hive_user_groups:
  operators: {gid: zero}
  "bad name": {gid: 5}
hive_users:
  alice: {uid: 0, group: nobody}
hive_admin: "a b"
hive_sshd_port: 99999
hive_ssh_source_ips: [example.com]
hive_registry_mirror: mirror
