plugin: hive_services
services:
  web:
    image: nginx
    volumes:
    - {source: data, target: /data, type: volume, drbd: {fstype: xfs, size: -5G}}
    - {source: d2, target: /d2, type: volume, drbd: {fstype: ext4}}
    - {source: d3, target: /d3, type: volume, drbd: {fstype: ext4, size: 500}}
    - {source: d4, target: /d4, type: volume, drbd: {fstype: xfs, size: 52M}}
