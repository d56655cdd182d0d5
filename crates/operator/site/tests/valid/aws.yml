plugin: hive_inventory
name: pdns.example.com
stages:
  production:
    provider: aws
    separate_repository: True
    cidr: 192.168.0.0/24
    instance_type: t3.medium
    repository_instance_type: t3.large
    region: ap-northeast-1
    mirrored_disk_size: 20
    repository_disk_size: 150
    disk_encrypted: yes
    mirrored_disk_encrypted: True
    kms_key_id: arn:aws:kms:ap-northeast-1:111122223333:key/abc
    image_name: ami-0123456789
    subnets:
    - cidr: 192.168.0.0/26
      available_zone: ap-northeast-1a
    - cidr: 192.168.0.64/26
      available_zone: ap-northeast-1c
    - cidr: 192.168.0.128/26
      name: third
      available_zone: ap-northeast-1d
