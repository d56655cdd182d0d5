# A folder of files; all.yml beside it would not be read.
first_login: "{{ groups['repository'] | first }}-secret"
size_of: {hive1: t3.xlarge}
hive_timezone: "{{ zones[hive_stage] }}"
hive_ntp_servers: "{{ hostvars['p-hive0.pdns'].time_servers }}"
hive_no_mirrored_device: "{{ inventory_hostname in disks_missing_on }}"
