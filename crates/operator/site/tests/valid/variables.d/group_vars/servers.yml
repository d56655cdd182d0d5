hive_registry_mirror: [https://near.example.com, https://far.example.com]
hive_users:
  alice:
    uid: 2001
    group: operators
    id_rsa_pub: |
      ssh-ed25519 AAAAC3Nz alice
    shell: /bin/zsh
  bob:
    uid: 2002
    group: operators
    id_rsa_pub: "{{ key_of.bob }}"
  carol: {uid: 2003, group: guests, id_rsa_pub: ssh-ed25519 AAAAC3Nz carol}
