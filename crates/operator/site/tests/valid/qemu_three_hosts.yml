plugin: hive_inventory
name: pdns
stages:
  private:
    provider: qemu
    cidr: 192.168.0.0/24
    separate_repository: False
    repository_memory_size: 2048
    mirrored_disk_size: 10
    internal_cidr: 172.31.252.0/22
