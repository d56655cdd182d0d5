# Local VMs get their certificates from the issuer's own CA.
site_domain: www.https.example
hive_https: {address: 192.168.81.100}
