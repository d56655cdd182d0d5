plugin: hive_inventory
name: pdns
stages:
  production:
    provider: kickstart
    cidr: 192.168.200.0/24
    memory_size: 16384
    nameservers: 192.168.200.1
    ip_address_list: [192.168.200.20, 192.168.200.21]
    separate_repository: no
    number_of_hosts: 2
    kickstart_config:
      iso_src: /var/lib/iso/installer.iso
      iso_dest: /dev/sdb
      media_usb: True
      target: nvme0n1
      networks:
      - interface: bond0
        vlanid: 20
        ips: [192.168.200.20, 192.168.200.21]
        netmask: 255.255.255.0
        gateway: 192.168.200.1
        nameservers: [192.168.200.1, 192.168.200.2]
        bonding_interfaces: [eno1, eno2]
      - interface: eno3
