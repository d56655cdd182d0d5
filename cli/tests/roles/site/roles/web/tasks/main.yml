- name: Check the variables
  assert:
    that:
      - inventory_hostname == 'image_web' and ansible_host == 'build_image_web'
      - group_names == ['images', 'private'] and item is undefined
      - hive_name == 'roles.test' and hive_provider == 'prepared'
      - inventory_dir == hive_root_dir ~ '/inventory'
      - groups['services'] | sort == ['derived', 'machine', 'web']
      - hostvars['web'].hive_labels.nested.names == ['é', 'b']
      - hostvars['web'].hive_labels.literal.endswith('not a template')
      - hostvars[groups['repository'][0]].hive_private_ip == '192.0.2.11'
      - lookup('file', hive_context_dir ~ '/registry_password') is match('[A-Za-z0-9]+$')

- name: Call the site's module
  stamp:
    text: "{{ audience | shout }} {{ file_secret }} {{ inline_secret }}"
  notify: Record the handler

- name: Copy a file from outside the role
  copy:
    src: "{{ hive_root_dir }}/assets/page"
    dest: /srv/page
    mode: "0644"

- name: Download through the proxy
  raw: wget -q -O /srv/from-role http://origin.test:8080/page

- name: Query the first swarm node
  command: hostname
  delegate_to: "{{ groups['first_hive'] | intersect(groups[hive_stage]) | first }}"
  register: node

- name: Write a report on the operator's machine
  shell: echo {{ node.stdout }} $(hostname) > {{ hive_context_dir | quote }}/report
  delegate_to: "{{ groups['mother'] | intersect(groups[hive_stage]) | first }}"
