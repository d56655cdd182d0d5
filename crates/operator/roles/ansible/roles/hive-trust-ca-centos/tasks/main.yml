- name: Copy the site CA
  ansible.builtin.copy:
    src: "{{ hive_safe_ca_dir }}/cacert.pem"
    dest: /etc/pki/ca-trust/source/anchors/
    mode: "0644"
  register: hive_ca_copy

- name: Update the trust store
  ansible.builtin.shell: |
    set -e
    ln -sf /etc/pki/ca-trust/source/anchors/cacert.pem /etc/cacert_pip.pem
    update-ca-trust extract
  when: hive_ca_copy is changed
