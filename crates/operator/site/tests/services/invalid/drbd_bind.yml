plugin: hive_services
services:
  web:
    image: nginx
    volumes:
    - {source: data, target: /data, drbd: {fstype: xfs, size: 1G}}
