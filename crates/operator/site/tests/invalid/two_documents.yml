---
plugin: hive_inventory
name: pdns
---
stages: {}
