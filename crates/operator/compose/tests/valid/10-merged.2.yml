services:
  web:
    image: web:2
    command: serve --fast
    environment: {B: "2", C: "2"}
    ports: [{target: 8080, published: 80}]
    volumes: ["/srv:/etc:ro"]
    networks: {front: {aliases: [www]}, back: }
    secrets: [{source: s, mode: 0400}]
    logging: {driver: json-file, options: {max-size: 1m}}
    healthcheck: {test: [CMD, b]}
    deploy: {replicas: 3, labels: {b: "2"}}
  worker:
    image: worker
networks: {back: {}}
