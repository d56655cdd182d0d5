plugin: hive_services
services:
  web:
    image: nginx
    environment: [{MODE: first, PORT: 80}, MODE=second, {EXTRA: "1"}]
    backup_scripts:
    - {name: web, container: web, backup_command: cat /data}
