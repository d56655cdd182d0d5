plugin: hive_services
available_on: [private, staging]
services:
  web: {image: nginx}
