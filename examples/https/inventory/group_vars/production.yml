# Ports 80 and 443 of this name must reach the virtual IP from the internet.
site_domain: www.example.com
hive_https: {address: 192.168.10.100}
