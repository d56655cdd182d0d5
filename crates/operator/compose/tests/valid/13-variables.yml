services:
  web:
    image: "app:${VERSION:-${STAGE}-latest}"
    command: ["echo", "$$HOME", "$STAGE", "${STAGE:+set}", "${NOPE:+set}", "${EMPTY-kept}", "${EMPTY:-replaced}"]
    deploy:
      replicas: ${REPLICAS}
    read_only: ${YES}
    ports: ["${PORT:?a port is needed}:80"]
