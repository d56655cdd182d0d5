version: "3"
services:
  web-front-end_1:
    image: x
    networks: [default]
networks:
  default:
    attachable: true
    driver_opts:
      com.docker.network.driver.mtu: 1400
