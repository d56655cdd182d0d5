plugin: hive_inventory
name: pdns
mirror: http://mirror.example.com/debian
image:
  suite: bookworm
  packages: [tcpdump, lsof]
drbd:
  module: linbit
  accept_bad_version: True
  on_no_quorum: suspend-io
stages:
  private:
    provider: qemu
    cidr: 192.168.0.0/24
    image:
      packages: [strace]
      locale: ja_JP.UTF-8
    drbd: {module: kernel, on_no_quorum: io-error}
  production:
    provider: kickstart
    cidr: 192.168.1.0/24
    mirror: https://other.example.com/debian
    kickstart_config: {iso_src: a.iso, iso_dest: b.iso, networks: [{interface: eno1}]}
    image:
      archives:
      - {name: linbit, url: "https://packages.example.com/", suite: trixie, components: [drbd-9], key: keys/linbit.asc}
