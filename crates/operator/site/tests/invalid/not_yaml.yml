plugin: hive_inventory
name: pdns
stages:
  private:
    provider: qemu: really
