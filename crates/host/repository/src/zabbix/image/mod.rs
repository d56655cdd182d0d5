//! The content of the Zabbix container image, which the CLI builds from the lock.

/// The name of the image, of its container and of its backup.
pub const NAME: &str = "hive-zabbix";
/// The entry point.
pub const ENTRYPOINT: &str = "/usr/bin/hive-zabbix";
/// The Debian suite of the packages, whatever the hosts run. Another one has another major version of PostgreSQL.
pub const SUITE: &str = "trixie";
/// The Debian packages.
pub const PACKAGES: &[&str] = &[
    "ca-certificates",
    "nginx",
    "php-curl",
    "php-fpm",
    "php-pgsql",
    "postgresql",
    "zabbix-frontend-php",
    "zabbix-server-pgsql",
];
/// Runs after installation. Debian's default cluster is unused and differs between builds.
pub const CLEANUP: &str = "#!/bin/sh\nrm -rf /var/lib/postgresql/* /etc/postgresql/*\n";
/// The path, mode and content of each added file.
pub const FILES: &[(&str, u32, &str)] = &[
    ("usr/bin/hive-zabbix", 0o755, include_str!("entrypoint.sh")),
    ("etc/hive/nginx.conf", 0o644, include_str!("nginx.conf")),
    ("etc/hive/php-fpm.conf", 0o644, include_str!("php-fpm.conf")),
    ("etc/hive/server.conf", 0o644, include_str!("server.conf")),
    (
        "etc/zabbix/zabbix.conf.php",
        0o644,
        include_str!("zabbix.conf.php"),
    ),
];
