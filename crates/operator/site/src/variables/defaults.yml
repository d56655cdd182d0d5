# What variables of hosts are when the inventory does not say. Groups: variables.
hosts:
  hive_home_dir: "/home/{{ hive_safe_admin }}"
  hive_registry_fqdn: "{{ 'shared-repository' if hive_shared_repository is defined else (groups[hive_stage] | intersect(groups['repository']) | first) }}"
  hive_registry: "{{ hive_registry_fqdn ~ ':' ~ hive_registry_port | default(5000) }}"
  hive_safe_admin: "{{ hive_admin | default('admin' if hive_shared_repository is defined and 'repository' in group_names else {'vagrant': 'vagrant', 'aws': 'ec2-user', 'azure': 'hiveadmin'}.get(hive_provider, 'admin')) }}"
  hive_safe_docker_login_user: "{{ hive_docker_login_user | default('hive') }}"
  hive_safe_email: "{{ hive_email | default('hive@example.com') }}"
  hive_safe_private_key_path: "{{ hive_private_key_path | default(hive_context_dir ~ '/id_rsa') }}"
  hive_safe_public_key_path: "{{ hive_public_key_path | default(hive_safe_private_key_path ~ '.pub') }}"
  hive_safe_selinux: "{{ hive_selinux | default('permissive') }}"
  hive_safe_shared_repository_ports: "{{ [2376, 2377, 10050] if hive_shared_repository is defined else [] }}"
  hive_shared_repository_path: "{{ hive_shared_repository.context_dir }}"
  hive_safe_sshd_port: "{{ hive_sshd_port | default(22) }}"
  hive_safe_syslog_port: "{{ hive_syslog_port | default(10514) }}"
mother:
  hive_home_dir: "{{ hive_context_dir }}"
