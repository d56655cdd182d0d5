hive_logging: {driver: json-file}
hive_stop_grace_period: 1s
