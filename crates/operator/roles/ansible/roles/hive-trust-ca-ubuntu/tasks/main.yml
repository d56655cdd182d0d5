- name: Copy the site CA
  ansible.builtin.copy:
    src: "{{ hive_safe_ca_dir }}/cacert.pem"
    dest: /etc/ssl/certs/
    mode: "0644"
  register: hive_ca_copy

- name: Update the trust store
  ansible.builtin.shell: |
    set -e
    ln -sf /etc/ssl/certs/cacert.pem /etc/cacert_pip.pem
    # /usr is read-only on hosts, and minimal images lack update-ca-certificates.
    if install -D -m 644 /etc/ssl/certs/cacert.pem /usr/local/share/ca-certificates/hive.crt &&
      command -v update-ca-certificates; then
      update-ca-certificates
    else
      cat /etc/ssl/certs/cacert.pem >> /etc/ssl/certs/ca-certificates.crt
    fi
  when: hive_ca_copy is changed
