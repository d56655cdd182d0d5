plugin: hive_inventory
name: pdns
stages:
  private:
    provider: vagrant
    cidr: 192.168.0.0/24
    instance_type: t3.medium
    region: x
    subnets: [{cidr: 192.168.0.0/26}]
    kickstart_config: {iso_src: a, iso_dest: b, networks: []}
  production:
    provider: aws
    cidr: 192.168.0.0/24
    instance_type: t3.medium
    repository_instance_type: t3.medium
    region: ap-northeast-1
    memory_size: 4096
    repository_memory_size: 4096
    bridge: br0
    dev: br0
    prepared_resource_group: True
    not_support_az: True
