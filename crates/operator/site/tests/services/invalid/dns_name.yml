plugin: hive_services
services:
  web:
    image: nginx
    dns: [ns.example.com]
