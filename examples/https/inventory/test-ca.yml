# A certificate authority for the private stage, which a public one cannot reach. No browser trusts it.
plugin: hive_services
available_on: [private]
configs:
  start_acme: {file: files/start-acme.sh}
services:
  acme:
    image:
      packages: [pebble, openssl, busybox, curl]
      command: [sh, -eu, /start-acme.sh]
    init: true
    configs: [{source: start_acme, target: /start-acme.sh}]
    # It validates the name by connecting to the virtual IP, as a public authority would.
    hosts: {www.https.example: 192.168.81.100}
    environment: {PEBBLE_VA_NOSLEEP: 1, PEBBLE_WFE_NONCEREJECT: 0}
