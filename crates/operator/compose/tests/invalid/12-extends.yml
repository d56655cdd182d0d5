services:
  web:
    image: x
    extends: {file: base.yml, service: web}
