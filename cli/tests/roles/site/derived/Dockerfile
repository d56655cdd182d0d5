FROM p-hive1.roles.test:5000/image_web
RUN wget -q -O /srv/from-dockerfile http://origin.test:8080/page
