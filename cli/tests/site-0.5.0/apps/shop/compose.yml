services:
  web:
    image: base
    command: [sleep, "1000"]
    environment:
      DB_PASSWORD: ${DB_PASSWORD:-changeme}
    secrets: [key]
secrets:
  key: {file: key.txt}
