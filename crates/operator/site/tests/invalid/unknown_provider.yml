plugin: hive_inventory
name: pdns
stages:
  private:
    provider: vagrnat
    cidr: 192.168.0.0/24
  staging:
    provider: kvm
    cidr: 192.168.0.0/24
