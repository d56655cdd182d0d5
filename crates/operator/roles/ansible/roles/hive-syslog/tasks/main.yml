- name: Install and enable rsyslog
  ansible.builtin.raw: |
    set -e
    if command -v rsyslogd; then
      :
    elif command -v apt-get; then
      apt-get update || echo continuing with the package sources that work
      DEBIAN_FRONTEND=noninteractive apt-get install -y --no-install-recommends rsyslog
    else
      yum install -y rsyslog
    fi
    mkdir -p /etc/rsyslog.d /var/lib/rsyslog
    systemctl enable rsyslog

- name: Forward the journal to the repository host
  ansible.builtin.template:
    src: rsyslog.conf.j2
    dest: /etc/rsyslog.conf
    mode: "0644"
