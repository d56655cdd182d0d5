services: [web]
networks: [front]
models: {}
