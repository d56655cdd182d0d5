plugin: hive_inventory
name: pdns
stages:
  production:
    provider: gcp
    cidr: 192.168.0.0/24
    instance_type: n1-standard-2
    repository_instance_type: n1-standard-1
    region: asia-northeast1
    filestore_cidr: 192.168.1.0/24
    mirrored_disk_size: 20
    number_of_hosts: 5
