services:
  web:
    image: x
    env_file: none.env
secrets:
  a: {file: none.txt}
  b: {environment: UNSET}
  c: {}
  d: {file: a, content: b}
