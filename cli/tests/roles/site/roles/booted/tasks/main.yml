- name: Check that init runs
  raw: cp /run/booted /booted
