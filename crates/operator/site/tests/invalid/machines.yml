plugin: hive_inventory
name: pdns
stages:
  private:
    provider: qemu
    cidr: 192.168.77.0/24
    number_of_hosts: 3
    separate_repository: False
    number_of_managers: 9
    data_path_port: 80
    machines:
      p-hive0: {mac: 52-54-00-12-34-56, ip: 1.2.3.4}
      p-hive1: {serial: A}
      p-hive2: {serial: a, mirrored_disk: sdb}
      p-hive7: {uuid: x}
