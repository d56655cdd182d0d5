services:
  web:
    image: x
    secrets:
      - password
      - source: token
        target: api-token
        uid: "100"
        gid: 101
        mode: 0440
      - theirs
    configs:
      - settings
      - source: page
        target: /srv/index.html
        mode: 288
      - source: inline
        target: /inline
        mode: 444
secrets:
  password:
    file: ./password.txt
    labels: {team: web}
  token:
    environment: TOKEN
  theirs:
    external: true
    name: corp-secret
configs:
  settings:
    file: settings.conf
  page:
    name: page-${STAGE}
    file: ./page.html
  inline:
    content: |
      stage=${STAGE}
      price=5$$
