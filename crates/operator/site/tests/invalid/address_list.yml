plugin: hive_inventory
name: pdns
stages:
  private:
    provider: prepared
    cidr: 192.168.0.0/24
    number_of_hosts: 3
    ip_address_list: [192.168.0.5, 192.168.0.6]
  staging:
    provider: prepared
    cidr: 192.168.0.0/24
    ip_address_list:
    - 192.168.0.5
    - 192.168.0.5
    - hive2
  production:
    provider: prepared
    cidr: 192.168.0.0/24
    ip_address_list: 192.168.0.5
