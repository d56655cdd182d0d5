version: 0.1
log:
  level: warn
  accesslog:
    disabled: true
storage:
  filesystem:
    rootdirectory: /var/lib/docker-registry
http:
  addr: :5000
  tls:
    certificate: /run/credentials/hive-registry.service/certificate.pem
    key: /run/credentials/hive-registry.service/key.pem
auth:
  htpasswd:
    realm: hive
    path: /run/credentials/hive-registry.service/htpasswd
