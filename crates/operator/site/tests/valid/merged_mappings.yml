plugin: hive_inventory
name: pdns
stages:
  staging: &common
    provider: qemu
    cidr: 192.168.0.0/24
    memory_size: "2048"
  production:
    <<: *common
    cidr: 192.168.1.0/255.255.255.0
