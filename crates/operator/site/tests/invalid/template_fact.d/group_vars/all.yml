hive_ntp_servers: ["{{ gateway }}"]
gateway: "{{ ansible_default_ipv4.gateway }}"
