plugin: hive_inventory
name: gslb.example
stages:
  private:
    provider: qemu
    cidr: 192.168.80.0/24
    number_of_hosts: 3
    separate_repository: False
    memory_size: 1536
    disk_size: 24
    mirrored_disk_size: 2
    firewall:
      # Over IPv6, a port in host mode is a port of the host.
      allow: [{ports: [80]}]
