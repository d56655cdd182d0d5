services:
  a: {extends: b}
  b: {extends: a}
  c: {extends: aa}
  d: {extends: {file: 01-unknown-key.yml}}
