services:
  web:
    image: web:1
    command: [serve, --slow]
    environment: [A=1, B=1]
    ports: ["80:80", "443:443"]
    volumes: ["data:/data", "/etc:/etc"]
    networks: [front]
    secrets: [s]
    logging: {driver: syslog, options: {tag: x}}
    healthcheck: {test: [CMD, a], interval: 5s}
    deploy: {replicas: 1, labels: {a: "1"}}
volumes: {data: {}}
networks: {front: {}}
secrets: {s: {file: password.txt}}
