plugin: hive_services
services:
  both: {image: both, networks: shared}
networks:
  hive_default_network: {driver_opts: {com.docker.network.driver.mtu: 1400}}
