services:
  web:
    image: nginx
    tmpfs:
      - /run
      - /scratch:size=64m,mode=1777
    volumes:
      - /anonymous
      - named:/named
      - named:/named-again:ro,nocopy
      - shared:/shared
      - nfs:/nfs
      - /etc/hosts:/hosts:ro
      - ./conf:/conf
      - ../up/./x:/up
      - ~/home:/home:rslave
      - type: bind
        source: /var/run/docker.sock
        target: /docker.sock
        bind: {propagation: rshared, create_host_path: true}
      - type: volume
        source: named
        target: /sub
        read_only: true
        volume: {nocopy: true, subpath: a/b}
      - type: tmpfs
        target: /memory
        tmpfs: {size: 1048576, mode: 01777}
      - {type: volume, target: /nameless}
volumes:
  named:
    labels: {tier: data}
  shared:
    external: true
    name: shared-by-all
  nfs:
    name: "nfs_${STAGE}"
    driver: local
    driver_opts:
      type: nfs
      o: addr=10.0.0.1,rw
      device: ":/data"
