plugin: hive_inventory
name: pdns
stage:
  private: {provider: qemu, cidr: 192.168.0.0/24}
