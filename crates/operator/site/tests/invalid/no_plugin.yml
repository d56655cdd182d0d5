name: pdns
