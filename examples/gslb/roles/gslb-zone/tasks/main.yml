- name: Wait for PowerDNS
  wait_for: {port: 53}

- name: Write the zone file
  template: {src: zone.j2, dest: /tmp/zone, mode: "0644"}

- name: Load the zone
  command:
    argv: [pdnsutil, load-zone, "{{ gslb_zone }}", /tmp/zone]

- name: Clear the cache
  command: pdns_control purge
