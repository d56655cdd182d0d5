plugin: hive_services
secrets: {password: {generate: {}}}
services:
  web:
    image: nginx
    secrets: [pasword, other]
    configs: [{source: nothing}]
