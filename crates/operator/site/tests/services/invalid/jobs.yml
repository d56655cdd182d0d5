plugin: hive_services
services:
  db:
    image: postgres
    pre_deploy: {command: prepare, needs: [web, wbe]}
  web:
    image: nginx
    pre_deploy: {command: [], needs: db, timeout: 0s}
    jobs:
      Nightly: {command: a, schedule: "0 24 * * *"}
      zone: {command: a, schedule: "0 2 * * *", timezone: Tokyo, catch_up: 5s}
      a-name-that-does-not-fit-into-the-name-of-a-swarm-service: {command: a}
