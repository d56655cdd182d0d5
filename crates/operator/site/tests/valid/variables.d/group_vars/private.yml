hive_timezone: Asia/Tokyo
hive_admin: "{{ operator }}"
