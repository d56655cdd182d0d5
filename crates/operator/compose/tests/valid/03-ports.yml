services:
  web:
    image: nginx
    ports:
      - "80"
      - 443:443
      - "6060:6060/udp"
      - "9090-9091:8080-8081"
      - "7000-7002:70"
      - "0.0.0.0:5000:5000"
      - target: 53
        published: 5353
        protocol: udp
        mode: host
      - target: 54
      - target: 55
        published: "5550-5551"
        protocol: tcp
        name: numbered
