plugin: hive_services
services:
  web:
    image: nginx
    rollback_config: {failure_action: rollback}
