# Service definitions: what runs in the swarm. Every file with this `plugin` is read, so services
# may be spread over as many files as you like.
plugin: hive_services

services:
  # A small web server. The swarm starts it on one of the nodes, and every node responds on port 80.
  web:
    # Built from Debian packages pinned in hive.lock. To pull an image instead, write `image: nginx`.
    image:
      packages: [busybox]
    # Each start adds a line to the page, which shows that the data follows the container.
    command:
      - sh
      - -c
      - echo "<p>Hello from hive, started $(date)</p>" >> /srv/index.html && sync /srv/index.html && exec busybox httpd -f -h /srv
    init: true
    volumes:
      - source: web_data
        target: /srv
        type: volume
        # DRBD mirrors the volume between hosts.
        drbd: {fstype: ext4, size: 64M}
    ports:
      - "80:80"
    # One replica. If its host fails, the swarm starts it on another.
    replicas: 1
    # Leave this out to have the service in every stage.
    available_on: [private]
