plugin: hive_inventory
name: pdns
stages:
  private:
    provider: qemu
    cidr: 192.168.0.0/29
    number_of_hosts: 4
  staging:
    provider: prepared
    cidr: 192.168.0.0/24
    number_of_hosts: 5
    subnets:
    - {cidr: 192.168.0.0/29}
    - {cidr: 192.168.0.8/29}
