plugin: hive_services
services:
  web:
    image: nginx
    ports: ["53:53/dup", {target_port: 53, protocol: tpc}]
