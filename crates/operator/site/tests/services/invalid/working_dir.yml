plugin: hive_services
services:
  web:
    image: nginx
    working_dir: srv/www
