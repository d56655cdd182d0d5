# What a site gets once a service has a `domain`. services.rs completes it for each stage.
plugin: hive_services
networks:
  hive_proxy_network: {}
  hive_issuer_network: {}
secrets:
  https_certificate: {external: True}
  https_key: {external: True}
services:
  hive-proxy:
    image:
      # Another list would invalidate existing locks and bundles. The build adds the program.
      packages: [caddy, ca-certificates, e2fsprogs]
    command: [/usr/local/bin/hive-proxy, proxy, run]
    user: root
    init: True
    read_only: False
    standalone: False
    networks: [hive_proxy_network]
    secrets: [https_certificate, https_key]
    sysctls:
      # At a reload, the closed listening socket passes its queue to the new one.
      net.ipv4.tcp_migrate_req: 1
      # A connection per request would otherwise use up the local ports.
      net.ipv4.tcp_tw_reuse: 1
      net.ipv4.ip_local_port_range: 10240 65535
    endpoint_mode: vip
    ports:
      - {published_port: 80, target_port: 80, mode: host}
      - {published_port: 443, target_port: 443, mode: host}
    volumes:
      - {source: hive_proxy_cache, target: /data, type: volume}
    healthcheck: &healthcheck
      test: [CMD, /usr/local/bin/hive-proxy, proxy, check]
      interval: 10s
      timeout: 10s
      start_period: 10m
      start_interval: 1s
    update_config: {failure_action: rollback}
  hive-issuer:
    # It gets the proxy's image, networks, environment, secrets and configs.
    image: hive-proxy
    command: [/usr/local/bin/hive-proxy, issuer, run]
    user: root
    init: True
    read_only: False
    standalone: False
    endpoint_mode: dnsrr
    volumes:
      - {source: hive_proxy_data, target: /data, type: volume, drbd: {fstype: ext4, size: 64M}}
    healthcheck: *healthcheck
    update_config: {failure_action: rollback, order: stop-first}
