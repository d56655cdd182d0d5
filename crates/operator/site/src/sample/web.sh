#!/bin/sh
# `hive test` deploys a temporary copy of the stage in QEMU and runs each executable in this directory.
# Here, `hive` commands address that copy. Exit with status 0 to pass.
set -eux

# The page is served through the published port.
hive ssh -- curl -fsS --max-time 20 --retry 5 --retry-all-errors http://127.0.0.1/ | grep 'Hello from hive'

# To test a failure:
#   hive fault power-cut p-hive0
#   hive fault restore p-hive0
