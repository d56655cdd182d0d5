plugin: hive_inventory
stages:
  private:
    provider:
  staging:
    provider: aws
    cidr: 192.168.0.0/24
  production:
    provider: kickstart
    cidr: 192.168.0.0/24
