plugin: hive_services
services:
  db:
    image: mariadb:11
    volumes:
    - source: dbdata
      target: /var/lib/mysql
      type: volume
      drbd: {fstype: xfs, size: 500M, diskless: [p-hive2.example.com, hive1.example.com], vgname: fast}
    - source: share
      target: /share
      type: volume
      driver: local
      driver_opts: {type: nfs, device: ":/share", o: "addr=192.168.10.9,rw"}
  files:
    image: files
    volumes:
    # The same again, in other words.
    - {source: dbdata, target: /db, type: volume, drbd: {size: 512000K, fstype: xfs, diskless: [p-hive2], vgname: fast}}
    - {source: cloud, target: /cloud, type: volume, nfs: {}}
    - {source: azure, target: /azure, type: volume, nfs: {size: 100G, available_on: [private]}}
    - {source: elsewhere, target: /elsewhere, type: volume, drbd: {fstype: ext4, size: 52M, available_on: [staging, production]}}
    - {source: numbered, target: /numbered, type: volume, drbd: {fstype: ext4, size: 1.5G, device_id: 1}}
  reader:
    image: reader
    volumes:
    - {source: dbdata, target: /db, type: volume, readonly: True}
