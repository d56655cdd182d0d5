certificates:
  - {certificate_fqdn: web.roles.test, ca_valid_in: 30, sub_prefix: /DC=test, cert_dest: /etc/web/cert.pem, key_dest: /etc/web/key.pem}
