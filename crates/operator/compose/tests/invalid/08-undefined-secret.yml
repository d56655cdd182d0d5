services:
  web:
    image: x
    secrets: [pasword, {target: x}]
    configs: [nothing]
secrets:
  password: {file: password.txt}
