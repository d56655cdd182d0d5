services:
  web:
    image: x
    env_file:
      - common.env
      - path: ./more.env
        required: true
      - {path: missing.env, required: false}
    environment:
      FROM_SERVICE: 1
      OVERRIDDEN: by-service
      NUMBER: 1.10
      FLAG: true
      EMPTY: ""
