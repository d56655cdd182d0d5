gslb_zone: gslb.example
# Each name resolves to the hosts whose port 80 accepts connections.
gslb_names: [www]
hive_zabbix: false
