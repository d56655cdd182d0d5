name: shop
services:
  web:
    image: x
    pull_policy: always
    extra_hosts: {db: 10.0.0.5, v6: "[fe80::1]"}
    annotations: {a: b}
    deploy:
      resources:
        reservations: {devices: [{capabilities: [gpu]}]}
