- name: Issue certificates
  ansible.builtin.command:
    argv:
      - sh
      - "{{ role_path }}/files/issue.sh"
      - "{{ hive_safe_ca_dir }}"
      - "{{ hive_certificate.certificate_fqdn }}"
      - "{{ hive_certificate.sub_prefix | default('/') }}"
      - "{{ hive_certificate.ca_valid_in | default(36500) | string }}"
  delegate_to: "{{ groups['mother'] | intersect(groups[hive_stage]) | first }}"
  become: false
  register: hive_issued
  changed_when: hive_issued.stdout == 'issued'
  loop: "{{ certificates }}"
  loop_control: {loop_var: hive_certificate}

- name: Create the destination directories
  ansible.builtin.file:
    path: "{{ hive_directory }}"
    state: directory
  loop: >-
    {{ (certificates | map(attribute='cert_dest', default='') | list
      + certificates | map(attribute='key_dest', default='') | list)
      | map('dirname') | select | unique | list }}
  loop_control: {loop_var: hive_directory}

- name: Copy certificates
  ansible.builtin.copy:
    src: "{{ hive_safe_ca_dir }}/{{ hive_certificate.certificate_fqdn }}-server-cert.pem"
    dest: "{{ hive_certificate.cert_dest }}"
    mode: "0644"
  loop: "{{ certificates | selectattr('cert_dest', 'defined') | list }}"
  loop_control: {loop_var: hive_certificate}

- name: Copy keys
  ansible.builtin.copy:
    src: "{{ hive_safe_ca_dir }}/{{ hive_certificate.certificate_fqdn }}-key.pem"
    dest: "{{ hive_certificate.key_dest }}"
    # A container's service often runs as a user that this role does not know.
    mode: "{{ hive_certificate.key_mode | default('0600' if 'servers' in group_names else '0644') }}"
  diff: false
  loop: "{{ certificates | selectattr('key_dest', 'defined') | list }}"
  loop_control: {loop_var: hive_certificate}
