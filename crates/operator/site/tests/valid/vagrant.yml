plugin: hive_inventory
name: pdns
stages:
  private:
    provider: vagrant
    separate_repository: False
    cidr: 192.168.0.96/27
    memory_size: 4096
    mirrored_disk_size: 10
    number_of_hosts: 1
    bridge: brHive
    custom_hostname: test-box
