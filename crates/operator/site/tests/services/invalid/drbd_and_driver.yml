plugin: hive_services
services:
  web:
    image: nginx
    volumes:
    - {source: data, target: /data, type: volume, drbd: {fstype: xfs, size: 1G}, driver: local}
    - {source: d2, target: /d2, type: volume, nfs: {}, drbd: {fstype: xfs, size: 1G}}
