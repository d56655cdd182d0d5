name: other
services:
  db:
    image: postgres:${VERSION}
    environment: [VERSION, "STAGE=${STAGE}"]
    configs: [settings]
configs:
  settings: {file: web.env}
