plugin: hive_services
services:
  both:
    image: {from: debian, build: web}
  empty:
    image: {build: ""}
  pinned:
    image: {packages: [nginx=1.26]}
