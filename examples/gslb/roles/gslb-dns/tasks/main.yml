- name: Configure PowerDNS
  copy: {src: pdns.conf, dest: /etc/powerdns/pdns.conf, mode: "0644"}

- name: Install the start script
  copy: {src: start-dns, dest: /usr/local/bin/, mode: "0755"}
