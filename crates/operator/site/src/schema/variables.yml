# The source of docs/reference/variables.md. A variable is [name, default, meaning, page below docs/].

sections:
  - title: Hosts
    text: Most of these are part of the image, so a change needs `hive apply --upgrade`.
    variables:
      - [hive_timezone, "", "The time zone of the hosts and of schedules, such as `Asia/Tokyo`", guide/configure/site.md]
      - [hive_locale, "", "The locale, such as `ja_JP.UTF-8`", ""]
      - [hive_ntp_servers, "The cloud's time service, or Debian's pool", A list of NTP servers, guide/configure/hardware.md]
      - [hive_admin, "`admin`, or the provider's usual name", The name of the admin account, guide/configure/site.md]
      - [hive_users, "", Other accounts, guide/configure/site.md]
      - [hive_user_groups, "", Other groups, guide/configure/site.md]
      - [hive_ca_certificates, "", CAs that the hosts trust, guide/configure/private-ca.md]
      - [hive_registry_mirror, "", A mirror for Docker's default registry, guide/configure/site.md]
      - [hive_docker_api, "`false`", Whether Docker's API listens on port 2376, guide/configure/host-addons.md]
      - [hive_swarm_mode, "", "`worker` keeps a host other than the first from becoming a manager", guide/recover/swarm.md]
      - [hive_mirrored_disk_devices, One volume group on the empty disk, The volume groups for mirrored volumes, guide/deploy/mirrored-volumes.md]
      - [hive_no_mirrored_device, "`false`", Whether the hosts have no storage for mirrored volumes, guide/configure/site.md]

  - title: Network
    variables:
      - [hive_https, "", "The address, the certificates and further sites of the HTTPS proxy", guide/deploy/https.md]
      - [hive_proxy, "", "`HTTP_PROXY`, `HTTPS_PROXY` and `NO_PROXY` for the hosts and services", guide/configure/http-proxies.md]
      - [hive_ssh_source_ips, All, The addresses that may use ssh, guide/configure/site.md]
      - [hive_safe_sshd_port, "22", "The ssh port, only together with `hive_ssh_source_ips`", guide/configure/site.md]
      - [hive_sshd_port, "22", "The default of `hive_safe_sshd_port`", ""]
      - [hive_auxiliary_networks, "", Static addresses on further interfaces, guide/configure/firewall-and-networks.md]
      - [hive_internal_net_if, "", The interface that gets the host's address, guide/configure/firewall-and-networks.md]
      - [hive_internal_net_addr, "", A network that may reach the cluster's ports, guide/configure/firewall-and-networks.md]
      - [hive_internal_net_cidr, That of the host's subnet, The prefix length of that network, guide/configure/firewall-and-networks.md]
      - [hive_network_attachable, "`true`", Whether standalone containers may join the site's overlay networks, ""]
      - [hive_nfs_server, The cloud's file service, The server of NFS volumes, guide/deploy/nfs-volumes.md]
      - [hive_nfs_options, "`nfsvers=4.1,hard`", Their mount options, guide/deploy/nfs-volumes.md]

  - title: Registries
    variables:
      - [hive_ext_repositories, "", Logins for other registries, guide/build/container-images.md]
      - [hive_registry_port, "5000", The port of the site registry, guide/build/container-images.md]
      - [hive_docker_login_user, "`hive`", Its user, guide/build/container-images.md]
      - [hive_registry_gc, "`true`", Whether its garbage is collected automatically, guide/build/container-images.md]
      - [hive_registry_keep_tags, All, The number of tags to keep for each image name, guide/build/container-images.md]

  - title: Monitoring and logs
    variables:
      - [hive_alerts, "", Where alerts and the heartbeat are sent, guide/operate/alerts.md]
      - [hive_zabbix, If the host is large enough, Whether the repository host runs Zabbix, guide/operate/monitoring.md]
      - [hive_syslog_port, "10514", The UDP port of the log collector, guide/operate/logs.md]
      - [hive_log_max_megabytes, A tenth of the file system, "The space for collected logs, in MiB", guide/operate/logs.md]

  - title: Clouds
    variables:
      - [hive_vpc_name, "`vpc-SITE-STAGE`", The name of the network, guide/provision/clouds.md]
      - [hive_published_ip, "", "For one host, a public address that you reserved", guide/provision/clouds.md]
      - [hive_ec2_group_rules, "", AWS security group rules that replace those for ssh and published ports, guide/provision/aws.md]
      - [hive_aws_efs_backup, Unchanged, Whether AWS Backup saves the EFS file system, guide/provision/aws.md]
      - [hive_azure_resource_group, "`SITE-STAGE`", The name of the resource group, guide/provision/azure.md]
      - [hive_gcp_ssh_source_range, "", "The networks that may use ssh, separated by commas", guide/provision/gcp.md]
      - [hive_gcp_capacity_gb, "1024", The size of the Filestore instance, guide/provision/clouds.md]
      - [hive_gcp_nfs_options, "", Its NFS options, guide/provision/clouds.md]
      - [hive_openstack_cloud, "`OS_CLOUD`", "The entry of `clouds.yaml`", guide/provision/openstack.md]
      - [hive_openstack_external_network, The only or the default one, The name or ID of the external network, guide/provision/openstack.md]
      - [hive_openstack_nameservers, "", A list of resolvers for the subnets, guide/provision/openstack.md]
      - [hive_openstack_virtual_ips, "", A list of virtual IPs that are not in the inventory, guide/provision/openstack.md]
      - [hive_openstack_volume_type, "", The Cinder volume type of new hosts, guide/provision/openstack.md]

  - title: For templates and roles
    text: >-
      hive sets these. Most keys of a stage, a service or a network are variables too, with the prefix `hive_`, such as `hive_memory_size`
      for a host and `hive_ports` for a service. So are most [CLI settings](../guide/configure/cli-settings.md), such as `hive_tls_logging`.
    variables:
      - [hive_name, "", The name of the site, ""]
      - [hive_stage, "", The name of the stage, ""]
      - [hive_provider, "", "The stage's provider, also in a test copy", ""]
      - [hive_test, "", "`true` in the copy that `hive test` makes", guide/deploy/site-tests.md]
      - [hive_root_dir, "", The site directory, ""]
      - [hive_context_dir, "", "The stage's private directory, usually `.hive/STAGE`", ""]
      - [hive_registry, "", "`HOST:PORT` of the site registry", guide/build/container-images.md]
      - [hive_private_ip, "", The host's address in the cluster, ""]
      - [hive_netmask, "", Its netmask, ""]
      - [hive_subnet, "", The name of its subnet, ""]
      - [hive_available_zone, "", Its zone, ""]
      - [hive_swarm_master, "", The first node of the stage, ""]
      - [hive_published_ports_tcp, "", The TCP ports that services publish, ""]
      - [hive_published_ports_udp, "", The UDP ports that services publish, ""]
      - [hive_phase, "", The current phase, guide/start/phases.md]
      - [hive_limit, "", "The value of `-l`", ""]

# Pages that describe further variables.
pages: [reference/backup-settings.md, guide/start/differences.md]

# The other names in the source that start with `hive_`.
keys_of_definitions: >-
  cap_add command custom_hostname drbd_download_url image image_name internal_cidr internal_cidr_v6 kernel_version kms_key_id ports
  root_password safe_ca_dir shared_repository shared_repository_path standalone subnets vm_image_name volume volumes
cli_settings: >-
  destroy halt http_proxy http_proxy_port no_format pip_index_url pip_trusted_host playbooks_dir repository_docker_socket temp_dir
  tls_logging vagrant_proxy verbose
not_variables: >-
  default_network inventory issuer_network issuer_script proxy_acme_root proxy_data proxy_network proxy_script service services
