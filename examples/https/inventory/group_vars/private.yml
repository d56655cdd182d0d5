site_domain: www.https.example
site_address: 192.168.81.100
# The service `acme` issues the certificates of this stage.
acme_directory: https://acme:14000/dir
acme_server_certificate: http://acme/server.pem
