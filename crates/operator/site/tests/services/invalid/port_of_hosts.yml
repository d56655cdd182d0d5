plugin: hive_services
services:
  git:
    image: gitea
    ports:
      - "22:22"
      - "7946:80/udp"
      - "4789:80"
      - "7003:80"
