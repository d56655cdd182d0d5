#!/bin/sh
# Only root can read the key that the other hosts accept.
exec sudo hived repository backup "$@"
