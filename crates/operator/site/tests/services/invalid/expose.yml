plugin: hive_services
services:
  web:
    image: {from: debian, roles: [web], expose: [80/tpc, http]}
