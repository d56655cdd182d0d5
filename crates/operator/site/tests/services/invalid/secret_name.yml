plugin: hive_services
secrets:
  'a b': {file: x}
configs:
  a1234567890123456789012345678901234567890123456789012345: {file: x}
services: {}
