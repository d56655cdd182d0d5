plugin: hive_inventory
name: pdns
stages:
  production:
    provider: kickstart
    cidr: 192.168.0.0/24
    kickstart_config:
      iso_dest: /dev/sdb
      networks:
      - ips: [192.168.0.4, 192.168.0.5]
        netmask: 24
      - interface: eno2
        vlanid: 5000
