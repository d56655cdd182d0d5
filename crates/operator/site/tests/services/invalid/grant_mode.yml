plugin: hive_services
secrets: {password: {generate: {}}}
services:
  web:
    image: nginx
    secrets: [{source: password, mode: 440}, {source: password, uid: root, target: b}]
