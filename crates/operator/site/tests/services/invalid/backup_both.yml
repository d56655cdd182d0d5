plugin: hive_services
services:
  web:
    image: nginx
    backup_scripts:
    - {name: a, directory: /data, backup_command: dump}
    - {directory: data}
    - {name: a}
    - {name: c, backup_file: /x}
