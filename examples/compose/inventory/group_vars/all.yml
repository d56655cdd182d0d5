hive_zabbix: false
# Local VMs get their certificates from the issuer's own CA.
hive_https: {address: 192.168.82.100}
