plugin: hive_services
services:
  web:
    image: nginx
    cap_add: [NET_ADMN, EVERYTHING]
