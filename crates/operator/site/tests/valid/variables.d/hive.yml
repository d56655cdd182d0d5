plugin: hive_inventory
name: pdns
stages:
  private:
    provider: vagrant
    cidr: 192.168.0.0/24
    mirrored_disk_size: 10
    internal_cidr: 172.31.252.0/22
  production:
    provider: qemu
    cidr: 192.168.1.0/24
    image: {locale: C.UTF-8}
