- name: Trust the site CA (Alpine has Debian's layout)
  ansible.builtin.include_role:
    name: hive-trust-ca-ubuntu
