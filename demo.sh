#!/bin/sh
# Installs what is missing, builds hive and runs the sample site in QEMU.
exec "$(dirname "$0")/xtask/bootstrap.sh" demo "$@"
