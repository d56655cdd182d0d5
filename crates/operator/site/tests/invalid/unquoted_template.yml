plugin: hive_inventory
name: {{ name }}
stages: {private: {provider: qemu, cidr: 192.168.0.0/24}}
