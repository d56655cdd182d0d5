services:
  web: {image: x, networks: [n]}
networks:
  n: {external: true, driver: overlay}
secrets:
  s: {external: true, file: x}
