plugin: hive_inventory
name: pdns
stages:
  stagging: {provider: qemu, cidr: 192.168.0.0/24}
  test: {provider: qemu, cidr: 192.168.0.0/24}
