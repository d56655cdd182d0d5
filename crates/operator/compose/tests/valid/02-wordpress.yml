version: "3.8"
services:
  db:
    image: mysql:8
    environment:
      MYSQL_DATABASE: wordpress
      MYSQL_PASSWORD: "${DB_PASSWORD:-wordpress}"
    volumes:
      - data:/var/lib/mysql
    deploy:
      placement:
        constraints: [node.role == manager]
      restart_policy:
        condition: on-failure
        delay: 5s
        max_attempts: 3
        window: 120s
  wordpress:
    image: wordpress:6${WP_VERSION}
    depends_on: [db]
    ports: ["8080:80"]
    environment:
      - WORDPRESS_DB_HOST=db
      - WORDPRESS_DB_PASSWORD=${DB_PASSWORD:-wordpress}
      - HOME_OF_CALLER
      - NOT_SET_ANYWHERE
    deploy:
      replicas: 2
      update_config:
        parallelism: 1
        delay: 10s
volumes:
  data:
