plugin: hive_services
services:
  web:
    image: nginx
    volumes:
    - {source: data, target: /data, type: volume, drbd: {fstype: xfs, size: 1G, diskless: [p-hive9.example.com, p-hive3]}}
    - {source: d2, target: /d2, type: volume, drbd: {fstype: xfs, size: 1G, diskless: [p-hive0, p-hive1, p-hive2]}}
