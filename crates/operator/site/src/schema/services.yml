# Each key is [type, description]; mod.rs describes the types.

file:
  plugin: ["'hive_services'", Required. Marks the file as a service definition]
  available_on: [string or list of string, Stages that this file applies to; default all]
  services: [map of service, Services by name]
  networks: [map of network, Overlay networks by name]
  secrets: [map of content, Secrets by name]
  configs: [map of content, Configs by name]
  stacks: [map of stack, Compose applications by name]
  volumes: [map of string/volume, Mirrored volumes by name; a string is the size]

stack:
  file: [string or list of string, "Required. A list of Compose files, or their directory, relative to the site"]
  env_file: [string or list of string, "Variable files, relative to the site; default `.env` beside the first file"]
  variables: [map of any, Values that replace those in all variable files]
  profiles: [string or list of string, Active profiles; default `COMPOSE_PROFILES` of the variables]
  volumes: [map of string/stack_volume, "For each volume or path in the file, and each `SERVICE:PATH` that an image declares: a size to mirror it, `local`, `files` or `none`"]
  ignore: [string or list of string, "What to leave out of the file, as `SERVICE` or `SERVICE.KEY`"]
  one_shot: [string or list of string, Services that run once when they change]
  undecided: [string or list of string, "Questions that `hive init` left open; each is an error until you delete it"]
  snapshot_before_update: [boolean, "Snapshot its mirrored volumes before an image changes or a job migrates; default true"]
  services: [map of service, "Attributes to add or override, by the name in the file"]
  available_on: [string or list of string, Stages that have this stack]

volume:
  size: [string, "Required. Size, such as 20G"]
  owner: [string, "UID or UID:GID of the new, empty volume; default that of the image's directory, else root"]
  fstype: ["'xfs' or 'ext4'", File system; default ext4]
  diskless: [string or list of string, Hosts without a replica]
  device_id: [integer, "DRBD minor, 1 to 255; default the lowest free"]
  vgname: [string, LVM volume group; default drbdvg]
  available_on: [string or list of string, Stages that mirror the volume]

stack_volume:
  name: [string, Name of the mirrored volume; default STACK_NAME]
  size: [string, "Required. Size, such as 20G"]
  owner: [string, "UID or UID:GID of the new, empty volume; default that of the image's directory, else root"]
  fstype: ["'xfs' or 'ext4'", File system; default ext4]
  diskless: [string or list of string, Hosts without a replica]
  device_id: [integer, "DRBD minor, 1 to 255; default the lowest free"]
  vgname: [string, LVM volume group; default drbdvg]
  available_on: [string or list of string, Stages that mirror the volume]

service:
  image: [string or image, "Required. Image reference, or how to build the image"]
  available_on: [string or list of string, Stages that have this service]
  command: [string or list of string, "Overrides the image's command"]
  entrypoint: [string or list of string, "Overrides the image's entrypoint"]
  environment: [map of any or list of any, Environment variables]
  labels: [map of any, "Service labels, including HIVE_VIP and HIVE_MARK"]
  user: [string, User to run as]
  working_dir: [string, Absolute working directory]
  mode: ["'replicated' or 'global'", "A fixed number of tasks (default), or one per node"]
  replicas: [integer, Number of tasks; -1 keeps the current number]
  placement: [placement, Where tasks may run]
  ports: [string or list of string/port, "Published ports, such as 8080:80 or 53:53/udp"]
  domain: [string or list of string, "Names to serve over HTTPS, each with an optional path, such as example.com/api"]
  http_port: [integer, "The container's port for `domain`; default 80"]
  http_protocol: ["'http1' or 'http1-keepalive' or 'h2c'", "How the proxy connects to `http_port`; `h2c` is for gRPC"]
  caddy: [string, "Caddy directives for the requests to `domain`"]
  endpoint_mode: [string, "Service discovery, `vip` or `dnsrr`"]
  networks: [string or list of string/attachment, Networks to join]
  dns: [string or list of string, DNS server addresses]
  hosts: [map of string, "Extra /etc/hosts entries, from name to address"]
  volumes: [list of mount, "Volumes, bind mounts and tmpfs mounts"]
  secrets: [string or list of string/grant, Secrets to mount]
  configs: [string or list of string/grant, Configs to mount]
  healthcheck: [healthcheck, Container health check]
  restart_config: [restart, Restart policy]
  update_config: [rollout, Rolling update policy]
  rollback_config: [rollout, Rollback policy]
  stop_grace_period: [string, Time between the stop signal and SIGKILL]
  cpu_limit: [string, "CPU limit, such as 0.5"]
  mem_limit: [string, "Memory limit, such as 500M"]
  reservations: [reservations, Resources reserved for scheduling]
  ulimits: [map of integer/ulimit, Resource limits by name; -1 is unlimited]
  cap_add: [string or list of string, Capabilities to add]
  cap_drop: [string or list of string, Capabilities to drop]
  sysctls: [map of string or list of string, Namespaced kernel parameters]
  init: [boolean, "Run Docker's init as PID 1"]
  read_only: [boolean, Mount the root file system read-only]
  standalone: [boolean, Run systemd in the container]
  logging: [logging, Log driver; by default logs go to the repository host]
  monitor_error: [string or list of string, Regular expressions for log lines that count as errors]
  ignore_error: [string or list of string, "Regular expressions for exceptions to `monitor_error`"]
  dump: ["'postgres' or 'mysql' or 'mariadb'", Dump all databases of this server with each backup]
  backup_scripts: [list of backup, What to back up and how to restore it]
  initialize_roles: [string or list of string, Ansible roles to apply in the running service]
  pre_deploy: [string or list of string or pre_deploy, Command that must succeed in the new image before the service changes]
  snapshot_before_update: [boolean, "Snapshot its mirrored volumes, and those of `needs`, before its image changes or `pre_deploy` runs; default true"]
  jobs: [map of job, Scheduled jobs by name]

pre_deploy:
  command: [string or list of string, "Required. Replaces the service's command"]
  needs: [string or list of string, Services to deploy and wait for first]
  timeout: [string, Time after which the job is stopped; default 1h]

job:
  command: [string or list of string, "Required. Replaces the service's command"]
  schedule: [string, Required. Cron expression with five fields or a macro such as `@daily`]
  timezone: [string, "Time zone of the schedule, such as Asia/Tokyo; default UTC"]
  timeout: [string, Time after which a run is stopped; default 1h]
  catch_up: [string, "How late a run may start after an outage; default 10m, at least 1m"]

build:
  context: [string, "Required. Directory to build, relative to the site"]
  dockerfile: [string, "The Dockerfile, relative to the context"]
  dockerfile_inline: [string, "The Dockerfile's text, in place of a file"]
  target: [string, Stage to build; default the last]
  args: [map of any, "Values of `ARG`"]
  secrets: [map of build_secret, "Secrets that the Dockerfile may mount, by their `id`"]
  labels: [map of any, Labels of the image]
  network: ["'default' or 'host' or 'none'", "Network of `RUN`"]
  extra_hosts: [map of string, "/etc/hosts entries of `RUN`, from name to address"]
  shm_size: [string, "Size of /dev/shm, such as 256M"]
  no_cache: [boolean, Run every step again when the image is built]

build_secret:
  stored: [string, "Name given to `hive secret set`"]
  file: [string, "File, relative to the site"]
  stack: [string, "Stack that has `variable`"]
  variable: [string, Variable of that stack]

image:
  from: [string, "Base image; set exactly one of `from`, `build` and `packages`"]
  build: [string or build, "Directory with a Dockerfile, or how to build it"]
  secrets: [string or list of string, "Secrets from `hive secret set` that the Dockerfile may mount"]
  packages: [list of string, Debian packages to build the image from]
  suite: [string, "Debian suite of those packages, `trixie` or `bookworm`; default: that of the hosts"]
  roles: [string or list of string, "Ansible roles to apply; required with `from`"]
  env: [map of string or list of string, Environment variables]
  command: [string or list of string, Default command]
  entrypoint: [string or list of string, Default entrypoint]
  user: [string, Default user]
  working_dir: [string, Default working directory]
  stop_signal: [string, Signal that stops the container]
  expose: [string or list of string, Exposed ports]
  standalone: [boolean, "Run the base image's init during the build"]
  privileged: [boolean, Build in a privileged container]
  pull_on: [string or list of string, Stages that pull the image instead of building it]
  pull_from: [string, Image reference for those stages]

placement:
  constraints: [string or list of string, "Constraints, such as `node.labels.zone == a`"]
  preferences: [string or list of string/preference, Labels to spread tasks over]
  max_replicas_per_node: [integer, Maximum tasks per node]
  replicas_max_per_node: [integer, "Alias of `max_replicas_per_node`"]

preference:
  spread: [string, "Required. Node label, such as node.labels.zone"]

port:
  target_port: [integer, Required. Port in the container]
  published_port: [integer, Port on the hosts; default assigned from 61001]
  protocol: ["'tcp' or 'udp' or 'sctp'", Default tcp]
  mode: ["'ingress' or 'host'", "Routing mesh (default), or only the task's host"]

attachment:
  name: [string, Required. Network name]
  aliases: [string or list of string, Extra DNS names]

mount:
  source: [string, Volume name or host path]
  target: [string, Required. Path in the container]
  type: ["'volume' or 'bind' or 'tmpfs'", Default bind]
  readonly: [boolean, Mount read-only]
  driver: [string, Docker volume driver]
  driver_opts: [map of string or list of string, Driver options]
  drbd: [drbd, Mirror the volume across hosts]
  nfs: [nfs, "NFS share in the cloud or on `hive_nfs_server`"]

drbd:
  fstype: ["'xfs' or 'ext4'", Required. File system]
  size: [string, "Required. Size, such as 20G"]
  diskless: [string or list of string, Hosts without a replica]
  device_id: [integer, "DRBD minor, 1 to 255; default the lowest free"]
  vgname: [string, LVM volume group; default drbdvg]
  available_on: [string or list of string, Stages that mirror the volume]

nfs:
  size: [string, Size of the share]
  available_on: [string or list of string, Stages that use the share]

grant:
  source: [string, Required. Name of the secret or config]
  target: [string, File in the container]
  uid: [string, Owner ID]
  gid: [string, Group ID]
  mode: [string, "Octal permissions with a leading zero, such as 0440"]

healthcheck:
  test: [string or list of string, "Shell command, or a list that starts with CMD, CMD-SHELL or NONE"]
  interval: [string, "Time between checks, such as 30s"]
  timeout: [string, Time limit of one check]
  retries: [integer, Consecutive failures before the container is unhealthy]
  start_period: [string, Startup time during which failures are ignored]
  start_interval: [string, "Time between checks during start_period; default 500ms with a mirrored volume or a virtual IP"]

restart:
  condition: ["'none' or 'on-failure' or 'any'", When to restart a task]
  delay: [string, Time between attempts]
  max_attempts: [integer, Attempts before giving up]
  window: [string, Period over which attempts are counted]

rollout:
  parallelism: [integer, Tasks to replace at once]
  delay: [string, Time between batches]
  failure_action: ["'pause' or 'continue' or 'rollback'", Action on failure; rollback is for updates only]
  monitor: [string, Time to watch each new task for failure]
  max_failure_ratio: [string, "Tolerated fraction of failures, 0 to 1"]
  order: ["'stop-first' or 'start-first'", Whether the old task stops before the new one starts]

reservations:
  cpus: [string, "CPUs, such as 0.5"]
  memory: [string, "Memory, such as 500M"]

ulimit:
  soft: [integer, Required. Soft limit]
  hard: [integer, Required. Hard limit]

logging:
  driver: [string, Required. Docker log driver]
  options: [map of string or list of string, Driver options]

backup:
  name: [string, Required. Backup name]
  directory: [string, "Container directory to archive; excludes `backup_command`"]
  backup_command: [string, "Command that writes the backup to standard output or `backup_file`"]
  backup_file: [string, "File that `backup_command` writes"]
  restore_command: [string, "Command that reads the backup from standard input or `restore_file`"]
  restore_file: [string, "File that `restore_command` reads"]
  ext: [string, File extension; default tar.gz]
  cleanup_days_before: [integer, Days to keep backups]
  batch_scripts: [string or list of string, Commands to run before the backup]

network:
  driver: [string, Always overlay; other values are ignored with a warning]
  driver_opts: [map of string or list of string, Driver options]
  ipam: [ipam, Address management]

ipam:
  driver: [string, IPAM driver]
  options: [map of string or list of string, Driver options]
  config: [list of pool, Address pools]

pool:
  subnet: [string, Required. Subnet in CIDR notation]
  ip_range: [string, Part of the subnet to allocate from]
  iprange: [string, "Alias of `ip_range`"]
  gateway: [string, Gateway address]
  aux_addresses: [map of string, Ignored with a warning]

content:
  file: [string, File in the site directory]
  environment: [string, Environment variable of the CLI]
  content: [string, Literal content]
  generate: [generate, Generate a random value once]
  external: [boolean or string, "Use an existing object, optionally under another name"]

generate:
  length: [integer, "Number of characters, 8 to 4096"]
