plugin: hive_services
services:
  web:
    image: nginx
    ulimits: {nofile: {soft: 2048, hard: 1024}, nofiles: 1, nproc: lots, core: {soft: 1}}
