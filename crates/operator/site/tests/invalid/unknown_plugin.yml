plugin: hive_inventry
name: pdns
