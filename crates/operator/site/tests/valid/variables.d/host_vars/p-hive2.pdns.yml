hive_memory_size: 4096
hive_mirrored_disk_size: "{{ 2 * 10 }}"
hive_swarm_mode: worker
hive_private_ip: 192.168.0.99
