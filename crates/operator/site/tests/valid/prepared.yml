plugin: hive_inventory
name: pdns
stages:
  staging:
    provider: prepared
    separate_repository: False
    cidr: 192.168.0.0/24
    ip_address_list:
    - 192.168.0.98
    - 192.168.0.99
    - 192.168.0.100
    - 192.168.0.101
    - 192.168.0.102
    root_password: "secret of nobody"
    memory_size: 4096
