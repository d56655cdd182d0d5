plugin: hive_inventory
name: pdns
stages:
  private:
    provider: qemu
    cidr: 192.168.77.0/24
    number_of_hosts: 4
    separate_repository: False
    number_of_managers: 3
    data_path_port: 8472
    mirrored_disk_size: 4
    machines:
      p-hive0: {mac: "52:54:00:12:34:56"}
      p-hive1.pdns:
        serial: S4711
        mirrored_disk: /dev/disk/by-id/ata-DISK_1
      p-hive2:
        uuid: 4C4C4544-0042-3510-8052-B4C04F4D3232
