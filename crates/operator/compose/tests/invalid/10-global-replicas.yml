services:
  web:
    image: x
    deploy: {mode: global, replicas: 3}
