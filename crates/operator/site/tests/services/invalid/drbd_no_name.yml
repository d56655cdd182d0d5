plugin: hive_services
services:
  web:
    image: nginx
    volumes:
    - {target: /data, type: volume, drbd: {fstype: xfs, size: 1G}}
