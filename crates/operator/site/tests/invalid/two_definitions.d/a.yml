plugin: hive_inventory
name: pdns
stages:
  private: {provider: qemu, cidr: 192.168.0.0/24}
