# `true` adds a Zabbix server. Alerts and metrics work without it.
hive_zabbix: false
