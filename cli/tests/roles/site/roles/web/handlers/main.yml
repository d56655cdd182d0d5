- name: Record the handler
  raw: echo handled > /srv/handler
