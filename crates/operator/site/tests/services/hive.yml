plugin: hive_inventory
name: example.com
stages:
  private:
    provider: vagrant
    cidr: 192.168.10.0/24
    memory_size: 4096
    mirrored_disk_size: 10
    internal_cidr: 172.31.252.0/22
  production:
    provider: prepared
    separate_repository: False
    cidr: 192.168.20.0/24
    ip_address_list: [192.168.20.4, 192.168.20.5, 192.168.20.6]
