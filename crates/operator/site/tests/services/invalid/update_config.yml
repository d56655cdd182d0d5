plugin: hive_services
services:
  web:
    image: nginx
    update_config: {failure_action: stop, order: startfirst, max_failure_ratio: 25, parallel: 1}
