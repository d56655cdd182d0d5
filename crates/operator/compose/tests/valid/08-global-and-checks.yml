services:
  agent:
    image: agent
    healthcheck: {disable: true}
    deploy: {mode: global}
  listed:
    image: x
    healthcheck: {test: ["CMD", "true"], start_interval: 1s}
  none:
    image: x
    healthcheck:
      test: ["NONE"]
    environment:
    deploy:
