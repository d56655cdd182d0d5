plugin: hive_inventory
name: https.example
stages:
  # Three VMs on your machine.
  private:
    provider: qemu
    cidr: 192.168.81.0/24
    number_of_hosts: 3
    separate_repository: False
    memory_size: 1536
    disk_size: 24
    mirrored_disk_size: 4
    drbd: {module: kernel}
  # Three servers. Reserve their addresses on your DHCP server.
  production:
    provider: prepared
    cidr: 192.168.10.0/24
    ip_address_list: [192.168.10.11, 192.168.10.12, 192.168.10.13]
    separate_repository: False
    drbd: {module: kernel}
