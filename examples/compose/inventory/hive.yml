plugin: hive_inventory
name: compose.example
stages:
  # Three VMs on your machine.
  private:
    provider: qemu
    cidr: 192.168.82.0/24
    number_of_hosts: 3
    separate_repository: False
    memory_size: 1536
    disk_size: 24
    mirrored_disk_size: 4
    drbd: {module: kernel}
