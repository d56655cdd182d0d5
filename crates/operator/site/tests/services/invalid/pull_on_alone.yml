plugin: hive_services
services:
  web:
    image: {from: debian, roles: [web], pull_on: [production]}
