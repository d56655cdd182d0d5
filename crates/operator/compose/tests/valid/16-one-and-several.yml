services:
  web:
    image: x
    env_file: common.env
    dns: 10.0.0.1
    tmpfs: /run:mode=755,uid=1000,noexec
  x-ray:
    image: ray:${STAGE}
    labels: {x-stage: "${STAGE}"}
