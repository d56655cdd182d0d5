plugin: hive_services
available_on: [production]
networks:
  shared: {driver_opts: {encrypted: True}}
  more:
services:
  web: {image: apache}
