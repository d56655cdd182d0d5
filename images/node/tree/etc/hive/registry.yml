version: 0.1
log:
  level: warn
  accesslog:
    disabled: true
storage:
  filesystem:
    rootdirectory: /var/lib/docker-registry
http:
  net: unix
  addr: /run/hive-registry/socket
auth:
  htpasswd:
    realm: hive
    path: /run/credentials/hive-registry.service/htpasswd
