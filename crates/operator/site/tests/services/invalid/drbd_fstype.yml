plugin: hive_services
services:
  web:
    image: nginx
    volumes:
    - {source: data, target: /data, type: volume, drbd: {fstype: ext3, size: 1G}}
    - {source: d2, target: /d2, type: volume, drbd: {size: 1G}}
