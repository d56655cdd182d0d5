plugin: hive_inventory
name: pdns
stages:
  private:
    provider: vagrant
    cidr: 192.168.0.0/24
    memory_size: 4096
    shared_repository:
      context_dir: ../shared
      registry_port: 5001
