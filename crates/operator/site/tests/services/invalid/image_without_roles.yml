plugin: hive_services
services:
  web:
    image: {from: debian}
