hive_timezone: "{{ a }}"
a: "x{{ b }}"
b: "{{ hostvars['p-hive1.pdns'].c }}"
c: "{{ hostvars['p-hive0.pdns']['a'] }}"
hive_ntp_servers: ["{{ hive_ntp_servers }}"]
