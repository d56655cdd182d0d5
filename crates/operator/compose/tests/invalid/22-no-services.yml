version: "3.8"
volumes: {data: }
