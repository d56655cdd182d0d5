plugin: hive_services
services:
  web:
    image:
      from: base
      roles: [python-aptk, hive-trust-ca, hive-certificate, web]
      command: [sleep, "1000"]
      env: {MODE: built}
      expose: [80]
      working_dir: /srv
    environment:
      # The image's role writes this file.
      REPORT: "{{ lookup('file', hive_context_dir ~ '/report') }}"
    labels:
      nested: {names: [é, b]}
      literal: !unsafe "{{ not a template"
    initialize_roles: [python-aptk, greet]
  machine:
    standalone: true
    image: {from: base, roles: [booted], privileged: false}
  derived:
    image: {build: derived, user: "1000"}
