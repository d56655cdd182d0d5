- name: Trust the site CA, which a proxy may sign with
  ansible.builtin.raw: |
    set -e
    mkdir -p /usr/local/share/ca-certificates /etc/ssl/certs
    if [ ! -e /usr/local/share/ca-certificates/hive.crt ]; then
      printf '%s\n' {{ lookup('file', hive_safe_ca_dir ~ '/cacert.pem') | quote }} > /usr/local/share/ca-certificates/hive.crt
      cat /usr/local/share/ca-certificates/hive.crt >> /etc/ssl/certs/ca-certificates.crt
    fi
  when: hive_http_proxy is defined

- name: Install Python
  ansible.builtin.raw: |
    set -e
    if [ -x /usr/bin/python3 ]; then
      echo python-present
    elif command -v apt-get; then
      apt-get update || echo continuing with the package sources that work
      DEBIAN_FRONTEND=noninteractive apt-get install -y --no-install-recommends python3
    elif command -v apk; then
      apk add --no-cache python3
    else
      echo 'the image has neither apt-get nor apk; add python3 to the base image' >&2
      exit 1
    fi
  register: hive_python_install
  changed_when: "'python-present' not in hive_python_install.stdout"

- name: Select the interpreter
  ansible.builtin.set_fact:
    ansible_python_interpreter: /usr/bin/python3
