services:
  web:
    image: [x]
    stop_grace_period: 10
    init: maybe
    command: say "hello
    deploy:
      replicas: many
      resources: {limits: {cpus: half, memory: much}}
      update_config: {order: start_first, failure_action: retry, max_failure_ratio: 3}
      restart_policy: {condition: always}
      placement: {constraints: [node.role=manager]}
