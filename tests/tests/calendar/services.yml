plugin: hive_services
services:
  app:
    image:
      packages: [adduser, busybox, calendar-data]
      command: [busybox, httpd, -f, -h, /www]
      stop_signal: SIGKILL
    domain: app.calendar.example
    http_port: 80
    volumes:
      - {source: data, target: /data, type: volume, drbd: {fstype: ext4, size: 128M}}
  tagged:
    image: "{{ hive_registry }}/tagged:1"
    domain: tagged.calendar.example
    http_port: 80
    jobs:
      nightly: {command: [/bin/busybox, env], schedule: "0 3 * * *", timezone: UTC}
