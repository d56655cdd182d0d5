services:
  a:
    image: x
    networks: [front, back]
  b:
    image: x
    networks:
      back:
        aliases: [db, database]
        ipv4_address: 10.9.0.5
      outside:
      old:
  c:
    image: x
networks:
  front:
    driver: overlay
    attachable: true
    internal: true
    driver_opts: {encrypted: ""}
    labels: [team=web]
  back:
    name: backbone
    ipam:
      driver: default
      config:
        - subnet: 10.9.0.0/24
          gateway: 10.9.0.1
  outside:
    external: true
  old:
    external:
      name: legacy
  unused:
