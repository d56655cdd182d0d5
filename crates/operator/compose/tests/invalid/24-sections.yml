services: [web]
networks: [front]
include: [other.yml]
