plugin: hive_services
services:
  web:
    image: nginx
    environment:
      A: {b: 1}
      C:
      D: [1]
