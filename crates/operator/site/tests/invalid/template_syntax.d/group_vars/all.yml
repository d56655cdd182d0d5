hive_timezone: "{{ 'Asia/Tokyo' | }}"
