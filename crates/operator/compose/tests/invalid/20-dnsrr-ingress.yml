services:
  a:
    image: x
    ports: ["80:80"]
    deploy: {endpoint_mode: dnsrr}
