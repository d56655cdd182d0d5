plugin: hive_services
services:
  web:
    image: nginx
    volumes:
    - {source: data, target: /data, type: volume, drbd: {fstype: xfs, size: 1G, deviceid: 1, device_id: 256}}
