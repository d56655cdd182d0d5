plugin: hive_inventory
name: pdns
stages:
  production:
    provider: aws
    cidr: 192.168.0.0/24
    instance_type: t3.medium
    repository_instance_type: t3.medium
    region: ap-northeast-1
    disk_encrypted: False
    repository_disk_encrypted: True
    mirrored_disk_encrypted: True
