plugin: hive_services
services:
  web:
    image: nginx
    restart_config: {condition: on_failure, delay: -1s, max_attempt: 2}
