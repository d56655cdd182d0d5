plugin: hive_services
stacks:
  shop:
    file: apps/shop/compose.yml
