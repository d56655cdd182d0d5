plugin: hive_services
services:
  db:
    image: db
    volumes:
    - {source: data, target: /data, type: volume, drbd: {fstype: xfs, size: 1G}}
  copy:
    image: copy
    volumes:
    - {source: data, target: /data, type: volume, nfs: {}}
