plugin: hive_services
services:
- web
