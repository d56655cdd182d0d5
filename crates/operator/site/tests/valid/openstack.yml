plugin: hive_inventory
name: pdns
stages:
  production:
    provider: openstack
    cidr: 192.168.0.0/24
    instance_type: m1.small
    region: RegionOne
    az_suffix_list: [-x, -y]
