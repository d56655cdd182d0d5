plugin: hive_services
services:
  web:
    image: nginx
    placement: {constraints: [node.labels.web = true]}
