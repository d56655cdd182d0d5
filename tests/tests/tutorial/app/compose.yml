x-build: &build
  context: .
  target: run
  args: [BASE]
services:
  web:
    build: *build
    command: [python3, -m, http.server, "8000", --directory, /uploads]
    restart: always
    env_file: .env
    ports: ["8080:8000"]
    volumes: [uploads:/uploads]
    depends_on: {migrate: {condition: service_completed_successfully}}
  migrate:
    build: *build
    command: [cp, /app/version, /uploads/schema]
    volumes: [uploads:/uploads]
volumes:
  uploads:
