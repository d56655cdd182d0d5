hive_no_mirrored_device: True
hive_timezone: UTC
