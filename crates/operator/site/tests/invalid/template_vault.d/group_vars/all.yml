hive_timezone: "{{ zone }}"
zone: !vault |
  $ANSIBLE_VAULT;1.1;AES256
  6162
