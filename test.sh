#!/bin/sh
# Installs what is missing and runs the tests.
exec "$(dirname "$0")/xtask/bootstrap.sh" test "$@"
