- name: Greet
  shell: echo {{ inventory_hostname }} {{ ansible_host }} $REPORT > /srv/greeting

- name: Download with the service's proxy variables
  raw: wget -q -O /srv/from-service http://origin.test:8080/page
