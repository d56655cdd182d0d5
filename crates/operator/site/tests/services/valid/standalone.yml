plugin: hive_services
services:
  machine:
    standalone: True
    image:
      from: mapped:latest
      roles: [python-aptk, hive-syslog]
      env: {TZ: UTC}
      stop_signal: SIGRTMIN+3
      user: root
      working_dir: /
      expose: [80, 53/udp]
      entrypoint: []
      command: /sbin/init --quiet
    cap_add: [SYS_ADMIN]
    volumes:
    - {source: data, target: /data, type: volume}
  own-command:
    standalone: True
    image: mapped:latest
    command: [/sbin/init]
    volumes:
    - {source: '', target: /tmp, type: tmpfs, readonly: True}
