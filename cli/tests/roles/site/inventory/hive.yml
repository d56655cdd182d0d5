plugin: hive_inventory
name: roles.test
stages:
  private:
    provider: prepared
    cidr: 192.0.2.0/24
    owns_cidr: true
    number_of_hosts: 2
    separate_repository: true
    ip_address_list: [192.0.2.10, 192.0.2.11]
