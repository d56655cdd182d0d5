plugin: hive_inventory
name: [pdns]
stages:
  private:
    provider: qemu
    cidr: 192.168.0.0/24
    memory_size: lots
    cpus: 0
    disk_size: 1.5
    separate_repository: 3
    number_of_hosts: 010
    image: trixie
    drbd:
    - kernel
  staging: qemu
  production:
    provider: prepared
    cidr: {a: b}
    subnets: 10.0.0.0/24
    image: {packages: lsof, suite: sid, mirror: mirror.example.com}
