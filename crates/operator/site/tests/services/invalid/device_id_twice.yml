plugin: hive_services
services:
  db:
    image: db
    volumes:
    - {source: data, target: /data, type: volume, drbd: {fstype: xfs, size: 1G, device_id: 3}}
  copy:
    image: copy
    volumes:
    - {source: data2, target: /data, type: volume, drbd: {fstype: xfs, size: 1G, device_id: 3}}
