# The hive definition: the site's stages and their machines. After an edit, `hive check` validates
# the site, `hive plan` shows what would change, and `hive apply` changes it.
plugin: hive_inventory

# The name of the hive is the domain part of every host name: the hosts of the private stage are
# called p-hive0.hive.example, p-hive1.hive.example, …
name: hive.example

# Where Debian packages come from. Without this line it is the mirror that apt on this machine uses.
# mirror: http://mirror.example.com/debian

# What goes into the image, for all stages; a stage may override each key with its own `image:`.
# image:
#   suite: trixie          # or bookworm
#   kernel: cloud          # for virtual machines; `generic` has the drivers of bare metal
#   packages: [tcpdump]    # more packages from Debian

# Published ports from 10000 up, including automatic ones, are reachable only from the stage's own network.
firewall:
  published_ports: below-10000
  # allow: [{ports: [19100], from: [198.51.100.0/24]}]

stages:
  # Up to three stages: `private` for trying things out, `staging`, `production`.
  private:
    # What creates the machines. `qemu` is built in and needs no root; others are vagrant, aws, azure,
    # gcp, openstack, prepared (machines that run already) and kickstart (bare metal).
    provider: qemu

    # The network of the hosts. The first host gets .4, the next .5, and so on.
    cidr: 192.168.77.0/24

    # Three hosts, all of them swarm nodes. With True, the last one is outside the swarm and serves only
    # as the repository host (registry, backups and logs).
    number_of_hosts: 3
    separate_repository: False

    # The size of each host: memory in MB, disk in GB (files on this machine that grow as needed).
    memory_size: 1536
    cpus: 1
    disk_size: 24

    # A second disk for volumes that DRBD mirrors between hosts, in GB.
    mirrored_disk_size: 4

    # Where the DRBD module comes from. `kernel` is the 8.4 of Debian's kernel and works everywhere;
    # DRBD 9, with a replica on each node, is `linbit` (LINBIT's packages) or `deb` (your own).
    drbd:
      module: kernel

    # The range of Docker's internal networks; without it, Docker chooses.
    # internal_cidr: 172.31.252.0/22

# Further settings of the hosts are variables in inventory/group_vars/all.yml, such as:
#   hive_timezone: Asia/Tokyo
#   hive_ntp_servers: [ntp.example.com]
