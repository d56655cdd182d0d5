services:
  a: {image: x, ports: ["80:80"]}
  b: {image: x, ports: ["80:8080"]}
