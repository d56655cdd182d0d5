plugin: hive_services
secrets:
  a1: {file: a, content: b}
  b1: {}
  c1: {fiel: a}
  d1: {external: False}
  e1: {generate: {length: 3}}
  f1: {environment: ' '}
services: {}
