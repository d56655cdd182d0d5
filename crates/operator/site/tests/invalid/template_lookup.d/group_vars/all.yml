hive_timezone: "{{ lookup('file', 'zone.txt') }}"
