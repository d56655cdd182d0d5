plugin: hive_inventory
name: pdns
stages:
  private:
    provider: prepared
    cidr: 192.168.0.0/24
    root_password: "{{ first_login }}"
    mirrored_disk_size: 10
    number_of_hosts: 3
  production:
    provider: aws
    region: eu-north-1
    cidr: 192.168.1.0/24
    instance_type: "{{ size_of[inventory_hostname_short] | default('t3.small') }}"
    repository_instance_type: t3.large
    subnets: [{cidr: 192.168.1.0/24, available_zone: eu-north-1a}]
