services:
  a:
    image: x
    ulimits: {nofile: {soft: 1}, nproc: x}
    extra_hosts: [nothing]
    deploy: {rollback_config: {failure_action: rollback}}
