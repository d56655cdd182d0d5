services:
  web:
    image: python:3
    command: [python3, -m, http.server, "8000", --directory, /uploads]
    restart: always
    ports: ["8080:8000"]
    volumes: [uploads:/uploads]
volumes:
  uploads:
