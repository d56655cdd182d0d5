hive_timezone: "{{ 'Asia/Tokyo' | uper }}"
