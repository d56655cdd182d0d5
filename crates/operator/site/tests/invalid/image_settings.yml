plugin: hive_inventory
name: pdns
image:
  docker: docker-ce
  packages: [lsof, "Tcpdump=4"]
  debs: [/tmp/x.deb, y.rpm]
  kernel: realtime
  locale: ../ja
drbd:
  module: linbit
stages:
  private:
    provider: qemu
    cidr: 192.168.0.0/24
  staging:
    provider: qemu
    cidr: 192.168.0.0/24
    drbd: {module: deb}
    image:
      archives:
      - {name: docker, url: "https://docker.example.com/", suite: trixie, components: [stable], key: k.asc}
      - {name: docker, url: "https://docker.example.com/", suite: trixie, components: [stable], key: k.asc}
