services:
  web:
    image: x
    volumes: ["data:/data"]
