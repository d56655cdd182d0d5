# What a site gets once a service has a `domain`. mod.rs removes the parts that a stage does not use.
plugin: hive_services
networks:
  hive_proxy_network: {}
secrets:
  https_certificate: {external: True}
  https_key: {external: True}
services:
  hive-proxy:
    image:
      packages: [caddy, ca-certificates, e2fsprogs]
    command: [bash, /proxy.sh, run]
    user: root
    init: True
    read_only: False
    standalone: False
    networks: [hive_proxy_network]
    secrets: [https_certificate, https_key]
    # A closed listening socket passes its queue to the new process.
    sysctls: {net.ipv4.tcp_migrate_req: 1}
    endpoint_mode: vip
    ports: ["80:80", "443:443"]
    volumes:
      - {source: hive_proxy_data, target: /data, type: volume, drbd: {fstype: ext4, size: 64M}}
    healthcheck:
      test: [CMD, bash, /proxy.sh, check]
      interval: 10s
      timeout: 10s
      start_period: 2m
      start_interval: 1s
    update_config: {failure_action: rollback}
