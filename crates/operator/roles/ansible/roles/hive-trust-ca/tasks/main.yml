- name: Detect the distribution
  ansible.builtin.raw: >-
    if [ -e /etc/alpine-release ]; then echo alpine;
    elif [ -e /etc/redhat-release ]; then echo centos;
    else echo ubuntu; fi
  register: hive_distribution
  changed_when: false
  check_mode: false

- name: Trust the site CA
  ansible.builtin.include_role:
    name: hive-trust-ca-{{ hive_distribution.stdout | trim }}
