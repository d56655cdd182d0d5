# stage: production
plugin: hive_services
services:
  db:
    image: postgres
    available_on: [staging]
    volumes:
      - source: data
        target: /data
        type: volume
        drbd: {fstype: xfs, size: 1G, available_on: [staging, production]}
  web:
    image: nginx
    volumes: [{source: data, target: /data, type: volume}]
