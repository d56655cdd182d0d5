plugin: hive_inventory
name: a_name.example.com
stages:
  private: {provider: qemu, cidr: 192.168.0.0/24, custom_hostname: Hive}
  staging: {provider: qemu, cidr: 192.168.0.0/24, custom_hostname: this-is-a-very-long-host-name-for-a-machine}
