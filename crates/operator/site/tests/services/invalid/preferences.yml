plugin: hive_services
services:
  web:
    image: nginx
    placement: {preferences: [{spread: zone}], prefer: x}
