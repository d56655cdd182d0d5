plugin: hive_services
available_on: [prod, everywhere]
services:
  web: {image: nginx}
