plugin: hive_inventory
# The domain part of the hosts' own names. It need not be in DNS.
name: shop.example
# Published ports from 10000 up are reachable only from the stage's own network.
firewall: {published_ports: below-10000}
stages:
  # VMs on this machine, to try the site: hive apply
  private:
    provider: qemu
    cidr: 192.168.77.0/24
    number_of_hosts: 3
    separate_repository: false
    memory_size: 2048
    disk_size: 24
    mirrored_disk_size: 4
    drbd: {module: kernel}
  # Your servers: hive -s production apply
  production:
    provider: prepared
    cidr: 192.168.10.0/24
    ip_address_list: [192.168.10.11, 192.168.10.12, 192.168.10.13]
    # Every server runs services, and the first also has the registry, backups and logs.
    separate_repository: false
    repository_host: hive0
    # On a server with one disk, the system gets this many GiB and the mirrored volumes the rest,
    # so that disk needs 28 GiB. If it is larger, raise this before you install the server.
    disk_size: 24
    drbd: {module: kernel}
