plugin: hive_inventory
name: pdns
stages:
  private:
    provider: qemu
    cidr: 192.168.0.0/24
    separate_repository: False
    shared_repository: {ssh_port: 99999}
