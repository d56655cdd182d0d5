plugin: hive_services
services:
  web:
    image: nginx
    healthcheck: {interval: 10 seconds, timeout: 5, retries: -1}
