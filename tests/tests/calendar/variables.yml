hive_zabbix: false
hive_alerts:
  webhook: http://127.0.0.1:8099/alert
  heartbeat: http://127.0.0.1:8099/heartbeat
  delay_seconds: 40
# Caddy's timers are monotonic, so they do not notice that days have passed.
hive_https:
  options: |
    renew_interval 15s
    pki {
      ca local {
        maintenance_interval 15s
      }
    }
