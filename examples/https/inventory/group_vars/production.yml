# Ports 80 and 443 of this name must reach the virtual IP from the internet.
site_domain: www.example.com
site_address: 192.168.10.100
acme_directory: https://acme-v02.api.letsencrypt.org/directory
acme_server_certificate: ""
