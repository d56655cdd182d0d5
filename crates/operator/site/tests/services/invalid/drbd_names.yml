plugin: hive_services
services:
  web:
    image: nginx
    volumes:
    - {source: all, target: /a, type: volume, drbd: {fstype: xfs, size: 1G}}
    - {source: web_tdata, target: /b, type: volume, drbd: {fstype: xfs, size: 1G}}
    - {source: a_name_that_is_so_long_that_docker_would_take_no_config_of_it, target: /c, type: volume, drbd: {fstype: xfs, size: 1G}}
