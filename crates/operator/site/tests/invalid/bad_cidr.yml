plugin: hive_inventory
name: pdns
stages:
  private:
    provider: qemu
    cidr: 192.168.300.0/24
    internal_cidr: 172.31.252.0/28
  staging:
    provider: prepared
    cidr: 192.168.0.7/24
    internal_cidr: 172.31.252.0
    internal_cidr_v6: fd00
  production:
    provider: gcp
    instance_type: a
    repository_instance_type: b
    region: c
    cidr: 10.0.0.0/33
    filestore_cidr: 10.0.0.0/25
    subnets:
    - {cidr: "10.0.0.0"}
    - {name: no-cidr}
