services:
  import: {image: app, restart: "no"}
networks:
  default: {driver: bridge}
