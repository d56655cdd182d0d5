services:
  web:
    image: x
    networks: [frnot]
networks:
  front:
