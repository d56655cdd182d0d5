plugin: hive_inventory
name: pdns.example.com
stages:
  staging:
    provider: azure
    cidr: 10.1.0.0/16
    instance_type: Standard_D2s_v3
    repository_instance_type: Standard_D2s_v3
    region: japaneast
    prepared_resource_group: True
    image_name: {publisher: debian, offer: debian-13, sku: 13-gen2, version: latest}
    mirrored_disk_size: 20
