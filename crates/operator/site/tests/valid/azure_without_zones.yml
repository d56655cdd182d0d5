plugin: hive_inventory
name: pdns.example.com
stages:
  staging:
    provider: azure
    cidr: 10.1.0.0/16
    instance_type: Standard_D2s_v3
    repository_instance_type: Standard_D2s_v3
    region: japanwest
    not_support_az: True
