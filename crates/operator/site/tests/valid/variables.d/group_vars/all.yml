hive_timezone: Europe/Berlin
hive_locale: ja_JP.UTF-8
hive_ntp_servers: [ntp1.example.com, 192.0.2.1]
hive_user_groups:
  operators: {gid: 2000}
  guests: {gid: "{{ guests_gid }}"}
hive_safe_sshd_port: 20022
hive_sshd_port: 30022
hive_ssh_source_ips: [192.0.2.0/24, 198.51.100.7]
hive_registry_mirror: https://mirror.example.com
hive_email: "{{ lookup('env', 'EMAIL') }}"
db_password: !vault |
  $ANSIBLE_VAULT;1.1;AES256
  6162
twice: 1
twice: 2
operator: "{{ 'op' }}"
guests_gid: "{{ hive_user_groups_base | default(2001) }}"
key_of:
  bob: "{{ key_type }} AAAAC3Nz bob"
key_type: ssh-ed25519
