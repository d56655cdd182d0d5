services:
  web:
    image: web
    environment: {NAME: "dump.{{ .Extension }}", SLOT: "{{.Task.Slot}}"}
