services:
  web:
    image: x
    ports:
      - "80:x"
      - "99999:80"
      - "80:80/tpc"
      - "1-3:4-5"
      - {published: 80}
      - {target: 80, mode: hots}
      - [1]
      - "81:80"
      - "81:80"
