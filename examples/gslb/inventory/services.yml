plugin: hive_services
services:
  dns:
    image:
      packages: [pdns-server, pdns-backend-sqlite3, python3, sqlite3]
      roles: [gslb-dns]
      command: [/usr/local/bin/start-dns]
    ports: ["53:53/udp", "53:53/tcp"]
    volumes:
      - source: dns_data
        target: /data
        type: volume
        drbd: {fstype: ext4, size: 64M}
    initialize_roles: [gslb-zone]
    monitor_error: ["[Ff]atal", "Backend error"]
    backup_scripts:
      - name: zones
        ext: sqlite3
        backup_command: sqlite3 /data/zones.db '.timeout 10000' '.backup /tmp/backup.db'
        backup_file: /tmp/backup.db
        restore_file: /tmp/restore.db
        restore_command: sqlite3 /data/zones.db '.timeout 10000' '.restore /tmp/restore.db' && pdns_control purge
        cleanup_days_before: 7

  web:
    image:
      packages: [busybox]
      command: [sh, -c, "echo Hello from hive >/srv/index.html && exec busybox httpd -f -h /srv"]
      stop_signal: SIGKILL
    mode: global
    # In host mode the port closes when the host's own task stops. The routing mesh would keep it open.
    ports: [{published_port: 80, target_port: 80, mode: host}]
