plugin: hive_services
secrets: {p1: {generate: {}}, p2: {generate: {}}}
services:
  web:
    image: nginx
    secrets: [p1, {source: p2, target: p1}]
    configs: [{target: x}]
