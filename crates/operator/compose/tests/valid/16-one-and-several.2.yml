services:
  web:
    env_file: more.env
    dns: [10.0.0.2]
    tmpfs: /tmp
  once:
    image: x
    deploy: {mode: replicated-job, replicas: 3}
  everywhere:
    image: x
    deploy: {mode: global-job}
