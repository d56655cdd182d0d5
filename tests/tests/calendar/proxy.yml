# Each health check costs an emulated host seconds of CPU time.
hive_healthcheck:
  test: [CMD, /usr/local/bin/hive-proxy, proxy, check]
  interval: 120s
  timeout: 120s
  start_period: 10m
  start_interval: 15s
