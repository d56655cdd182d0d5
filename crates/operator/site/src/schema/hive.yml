# Each key is [type, description]; mod.rs describes the types.

file:
  plugin: ["'hive_inventory'", Required. Marks the file as a definition of stages and hosts]
  name: [string, "Required. Site name, used as the domain of all host names"]
  stages: [stages, "Required. The site's environments"]
  mirror: [string or mirror, "Debian archive; default from this machine's apt"]
  image: [image, Contents of the host image for all stages]
  drbd: [drbd, DRBD settings for all stages]
  firewall: [firewall, Host firewall for all stages]
  network_mtu: [integer, "MTU of the network between hosts, for all stages"]
  failover: ["'fast' or 'slow'", Failover timers for all stages]
  encryption: [encryption, Encryption for all stages]

stages:
  private: [stage, "The default stage; host names start with `p-`"]
  staging: [stage, "Host names start with `s-`"]
  production: [stage, Host names have no prefix]

stage:
  provider: ["'qemu' or 'vagrant' or 'aws' or 'azure' or 'gcp' or 'openstack' or 'prepared' or 'kickstart'", Required. Where the machines run]
  cidr: [string, Required. IPv4 network of the stage]
  separate_repository: [boolean, "Keep the repository host, which runs the registry, out of the swarm; default true"]
  number_of_hosts: [integer, "Includes the repository host; default 4 if that is separate, else 3"]
  repository_host: [string, "The host that runs the registry and keeps backups and logs; default the last"]
  retired_hosts: [list of string, "Hosts that `hive retire` has removed; they still count in `number_of_hosts`"]
  number_of_managers: [integer, "Only the first N nodes may be managers, 1 to 7; default all"]
  subnets: [list of subnet, Subnets to spread the hosts over]
  ip_address_list: [list of string, "One address per host; ignored if `subnets` is set"]
  custom_hostname: [string, "Base of host names; default `hive`"]
  machines: [map of machine, "Hardware of each host, by host name"]
  disk_size: [integer, System disk size in GiB]
  repository_disk_size: [integer, System disk size of the repository host in GiB]
  mirrored_disk_size: [integer, Size of the disk for mirrored volumes in GiB]
  memory_size: [integer, Memory of a local VM in MiB]
  repository_memory_size: [integer, Memory of the repository VM in MiB]
  cpus: [integer, CPUs of a local VM]
  repository_cpus: [integer, CPUs of the repository VM]
  internal_cidr: [string, "IPv4 range for Docker's own networks"]
  internal_cidr_v6: [string, IPv6 range for docker_gwbridge]
  data_path_port: [integer, UDP port of overlay networks; default 4789]
  network_mtu: [integer, MTU of the network between hosts]
  failover: ["'fast' or 'slow'", "Failover timers; default slow on clouds, otherwise fast"]
  firewall: [firewall, Host firewall]
  encryption: [encryption, Encryption by the hosts themselves]
  operators: [map of operator, "People and pipelines with their own ssh keys, by name"]
  keep_running_tag: [string or list of string, "Services that keep their running image tag, as set by `hive deploy`"]
  nameservers: [string or list of string, DNS servers (kickstart)]
  kickstart_config: [kickstart, Install media and static networks (kickstart)]
  region: [string, Cloud region]
  instance_type: [string, Cloud instance type]
  repository_instance_type: [string, Cloud instance type of the repository host]
  az_suffix_list: [list of string, Suffixes that turn the region into zone names]
  disk_encrypted: [boolean, Encrypt system disks (aws)]
  repository_disk_encrypted: [boolean, "Encrypt the repository host's system disk (aws)"]
  mirrored_disk_encrypted: [boolean, Encrypt the disks for mirrored volumes (aws)]
  kms_key_id: [string, ARN of the key for encrypted disks (aws)]
  not_support_az: [boolean, The region has no zones (azure)]
  disk_type: [string, "Type of the disks of new cloud hosts; default an SSD type"]
  load_balancer: [boolean, "Create a layer-4 load balancer for the published ports (aws, azure, gcp)"]
  load_balancer_subnets: [list of string, "IDs of public subnets of `existing_network` for the load balancer (aws)"]
  tags: [map of string, Tags or labels of new cloud resources]
  existing_network: [string, Cloud network to use instead of creating one; hive never changes it]
  public_addresses: [boolean, "Give each cloud host a public address; default true"]
  jump_host: [string, "ssh destination through which cloud hosts are reached, as [USER@]HOST[:PORT]"]
  filestore_tier: ["'ENTERPRISE' or 'REGIONAL' or 'BASIC_HDD' or 'BASIC_SSD'", Tier of the Filestore instance; default ENTERPRISE (gcp)]
  mirror: [string or mirror, Debian archive]
  image: [image, Contents of the host image]
  drbd: [drbd, DRBD settings]
  image_name: [string or azure_image, "hive-builder's base VM image; hive boots its own image"]
  shared_repository: [shared_repository, "hive-builder's shared repository container, which hive does not create"]
  prepared_resource_group: [boolean, Use an existing resource group and never delete it (azure)]
  filestore_cidr: [string, Address range of the Filestore instance (gcp)]
  bridge: [string, Linux bridge to connect the hosts to (vagrant)]
  dev: [string, "Like `bridge`, and takes precedence (vagrant)"]
  root_password: [string, "Password of root on the system that `--takeover` replaces (prepared)"]
  kernel_version: [string, Accepted for hive-builder compatibility; hive.lock pins the kernel]
  drbd_download_url: [string, "Accepted for hive-builder compatibility; use `drbd`"]

subnet:
  cidr: [string, Required. IPv4 network]
  name: [string, Subnet name]
  available_zone: [string, Cloud zone]

machine:
  mac: [string, MAC address that identifies the machine]
  serial: [string, Serial number that identifies the machine]
  uuid: [string, DMI UUID that identifies the machine]
  mirrored_disk: [string, Device path of the disk for mirrored volumes; default the only empty disk]
  target: [string, "Disk to install on; overrides `kickstart_config`"]
  overwrite: [boolean, Install over existing data without confirmation]
  interfaces: [map of string, "MAC address of each interface that `kickstart_config` names"]

kickstart:
  iso_src: [string, Ignored; hive builds its own installer]
  iso_dest: [string, Required. File or device to write the installer to]
  media_usb: [boolean, The installer boots from a USB drive]
  target: [string, "Disk to install on; default `sda`, or else the only eligible empty disk"]
  overwrite: [boolean, Install over existing data without confirmation]
  networks: [list of network, Network interfaces of the hosts]

network:
  interface: [string, Required. Interface name]
  vlanid: [integer, "VLAN ID, 1 to 4094"]
  ips: [list of string, "One address per host, in host order"]
  netmask: [string, "Netmask, such as 255.255.255.0"]
  gateway: [string, Default gateway]
  nameservers: [string or list of string, DNS servers]
  bonding_interfaces: [string or list of string, Members of an 802.3ad bond]

image:
  suite: ["'trixie' or 'bookworm'", Debian release; default trixie]
  mirror: [string or mirror, Debian archive]
  security_mirror: [string or security_mirror, Debian security archive]
  keyring: [string, "Keys that sign the archives; default Debian's keyring package"]
  kernel: ["'cloud' or 'generic'", "Default generic (all drivers) for prepared and kickstart, else cloud"]
  console_password: [string, "Password hash for the admin user at the console, and for the rescue shell"]
  kernel_arguments: [list of string, Extra kernel arguments]
  secure_boot: ["boolean or 'enroll'", "Sign for UEFI Secure Boot; enroll also enrolls the key in setup mode"]
  console: [string, "Serial console; default ttyS0,115200"]
  firmware: [list of string, "Packages from non-free-firmware besides the defaults of `kernel: generic`; an empty list omits those"]
  docker: ["'docker.io' or 'docker-ce'", "Engine package; docker-ce needs an entry in `archives`"]
  packages: [list of string, Extra Debian packages]
  debs: [list of string, "Package files, relative to the site"]
  archives: [list of archive, Extra apt archives]
  locale: [string, System locale; default C.UTF-8]
  addon: [string, Directory of programs to run as root in the image]

operator:
  role: ["'admin' or 'deployer' or 'viewer'", Required. What the operator may do]
  keys: [string or list of string, Required. ssh public keys]
  services: [string or list of string, The services that a deployer may release]

encryption:
  disks: ["boolean or 'secure-boot'", "Encrypt /var and mirrored volumes, unlocked by the TPM; secure-boot also binds to the Secure Boot state"]
  network: [boolean, Send all traffic between hosts through WireGuard]

mirror:
  url: [string, Base URL]
  check_valid_until: [boolean, Reject expired indexes; turn off for a snapshot]
  updates: [boolean, Use the -updates suite]

security_mirror:
  url: [string, Base URL]
  check_valid_until: [boolean, Reject expired indexes; turn off for a snapshot]

archive:
  name: [string, Required. Name in hive.lock]
  url: [string, Required. Base URL]
  suite: [string, "Required. Suite name, or the directory of a flat archive, such as ./"]
  components: [list of string, Archive components; required unless the archive is flat]
  key: [string, "Required. Signing key file, relative to the site"]

drbd:
  module: ["'kernel' or 'deb' or 'linbit'", "In-tree DRBD 8.4, or the experimental DRBD 9 from `debs` or the archive named linbit"]
  debs: [list of string, Package files of the module]
  accept_bad_version: [boolean, Allow a version that is known to lose data]
  on_no_quorum: ["'io-error' or 'suspend-io'", DRBD 9 behavior without quorum; default io-error]
  resync_min_rate: [integer, Minimum resync rate in MiB/s while a volume is busy]
  replace_after: [string, "How long a host may be down before its DRBD 8.4 replicas move, or `never`; default 30m"]
  verify: [string, "When scheduled verifies run: a daily window in UTC such as 22:00-04:00, `never`, or the default `anytime`"]

firewall:
  published_ports: ["'public' or 'private' or 'below-10000'", Which published ports are reachable from outside the stage]
  allow: [list of firewall_rule, Ports to open]
  container_ports: [string or list of string, Additional ports of the hosts that containers may reach]

firewall_rule:
  ports: [string or list of string, "Ports or ranges, such as 9100, 53/udp or 8000-8010"]
  from: [string or list of string, Source addresses or networks]

azure_image:
  publisher: [string, Marketplace publisher]
  offer: [string, Marketplace offer]
  sku: [string, Marketplace SKU]
  version: [string, Image version]
  name: [string, Custom image name]
  resource_group: [string, Resource group of the custom image]
  id: [string, Resource ID]

shared_repository:
  context_dir: [string, "Required. Directory of the container's files"]
  ssh_port: [integer, Default 2222]
  dns_address: [string, DNS server]
  zabbix_server_port: [integer, Default 10052]
  zabbix_web_port: [integer, Default 10051]
  zabbix_agent_port: [integer, Default 10050]
  registry_port: [integer, Default 5000]
  syslog_port: [integer, Port that receives logs]
