#!/bin/sh
# Installs what cargo needs to build xtask, which installs the rest, and runs `cargo xtask "$@"`.
set -eu
cd "$(dirname "$0")/.."

PATH=$PATH:${CARGO_HOME:-$HOME/.cargo}/bin

install() {
  sudo=sudo
  [ "$(id -u)" != 0 ] || sudo=
  $sudo apt-get update
  $sudo env DEBIAN_FRONTEND=noninteractive apt-get install --yes --no-install-recommends "$@"
}

if ! command -v cc >/dev/null || [ ! -e /usr/include/stdio.h ]; then
  install gcc libc6-dev
fi
if ! command -v cargo >/dev/null; then
  # Debian's own rustc is too old. Debian 13 packages rustup; Debian 12 does not.
  install rustup ca-certificates || {
    echo "cargo is missing: install Rust with rustup, then run this command again" >&2
    exit 1
  }
  rustup default stable
fi
exec cargo xtask "$@"
