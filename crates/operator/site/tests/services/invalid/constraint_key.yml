plugin: hive_services
services:
  web:
    image: nginx
    placement: {constraints: [node.label.web == true, node.role == boss, "node.labels.a == {}"]}
