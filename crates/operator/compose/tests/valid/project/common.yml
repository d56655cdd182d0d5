services:
  base:
    image: web:${STAGE}
    env_file: web.env
    dns: 192.0.2.1
  web:
    extends: base
    environment: {LEVEL: info, KEPT: "yes"}
    ports: ["8080:80"]
    volumes: ["/tmp:/cache", "./pages:/pages:ro"]
  unused:
    image: ${NOT_SET:?}
