plugin: hive_inventory
name: pdns
image:
  packges: [lsof]
stages:
  private:
    provider: qemu
    cidr: 192.168.0.0/24
    drbd: {modul: kernel}
  staging:
    provider: prepared
    cidr: 192.168.0.0/24
    subnets:
    - cidr: 192.168.0.0/26
      availability_zone: a
    shared_repository:
      context_dir: x
      registy_port: 5000
  production:
    provider: kickstart
    cidr: 192.168.0.0/24
    kickstart_config:
      iso_src: a
      iso_dest: b
      usb: True
      networks:
      - interface: eno1
        vlan: 5
    image:
      archives:
      - {name: a, uri: "http://x.example.com/"}
