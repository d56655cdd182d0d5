services:
  web:
    image: x
    volumes:
      - "a:b:c:d"
      - "v:relative"
      - "v:/x:rr"
      - {type: bnid, target: /x}
      - {type: bind, target: /y}
      - {type: tmpfs, source: v, target: /t}
      - {type: volume, source: v, target: /z, bind: {propagation: shared}}
      - v:/same
      - v:/same
volumes: {v: }
