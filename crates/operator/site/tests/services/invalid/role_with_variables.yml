plugin: hive_services
services:
  web:
    image:
      from: debian
      roles:
      - python-aptk
      - role: web
        vars: {port: 80}
