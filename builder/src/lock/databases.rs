//! Finds the database servers in a package set whose files depend on their version. No I/O.

use std::collections::BTreeSet;

use super::LockedPackage;

/// Servers whose series is the first two numbers of the package's version.
const SERIES: [(&str, &str); 6] = [
    ("mariadb-server", "MariaDB"),
    ("mysql-community-server", "MySQL"),
    ("mysql-server", "MySQL"),
    ("mongodb-org-server", "MongoDB"),
    ("zabbix-server-mysql", "Zabbix"),
    ("zabbix-server-pgsql", "Zabbix"),
];

/// A server that a change replaces with another major version.
#[derive(Debug, PartialEq, Eq)]
pub(crate) struct Replaced {
    pub server: &'static str,
    pub from: String,
    pub to: String,
}

fn server(package: &LockedPackage) -> Option<(&'static str, String)> {
    if let Some(major) = package.name.strip_prefix("postgresql-") {
        return (major.parse::<u32>().ok()).map(|_| ("PostgreSQL", major.to_owned()));
    }
    let (_, server) = SERIES.iter().find(|(name, _)| *name == package.name)?;
    let upstream = package.version.rsplit(':').next()?;
    let series = Vec::from_iter(upstream.split(['.', '-', '+', '~']).take(2));
    Some((server, series.join(".")))
}

pub(crate) fn replaced(old: &[&LockedPackage], new: &[&LockedPackage]) -> Option<Replaced> {
    let new = BTreeSet::from_iter(new.iter().copied().filter_map(server));
    let old = old.iter().copied().filter_map(server);
    old.filter(|it| !new.contains(it))
        .find_map(|(server, from)| {
            let (_, to) = new.iter().rfind(|(other, _)| *other == server)?;
            let to = to.clone();
            Some(Replaced { server, from, to })
        })
}

#[cfg(test)]
mod tests {
    use super::*;

    fn change(old: &str, new: &str) -> Option<String> {
        let package = |text: &str| {
            let (name, version) = text.split_once('=').unwrap();
            LockedPackage {
                name: name.into(),
                version: version.into(),
                archive: String::new(),
                path: String::new(),
                size: 0,
                sha256: String::new(),
                sets: BTreeSet::new(),
            }
        };
        let [old, new] = [old, new].map(|text| Vec::from_iter(text.split(' ').map(package)));
        let Replaced { server, from, to } = replaced(&Vec::from_iter(&old), &Vec::from_iter(&new))?;
        Some(format!("{server} {from} {to}"))
    }

    #[test]
    fn only_a_replaced_major_version_counts() {
        for (old, new, expected) in [
            (
                "postgresql-15=15.9",
                "postgresql-17=17.2",
                Some("PostgreSQL 15 17"),
            ),
            (
                "postgresql-17=17.2",
                "postgresql-15=15.9",
                Some("PostgreSQL 17 15"),
            ),
            ("postgresql-17=17.2", "postgresql-17=17.6", None),
            (
                "postgresql-15=15.9",
                "postgresql-15=15.9 postgresql-17=17.2",
                None,
            ),
            (
                "postgresql-client-15=15.9",
                "postgresql-client-17=17.2",
                None,
            ),
            ("postgresql-15=15.9", "nginx=1.26", None),
            (
                "mariadb-server=1:10.11.6-0",
                "mariadb-server=1:10.11.11-0",
                None,
            ),
            (
                "mariadb-server=1:10.11.6-0",
                "mariadb-server=1:11.8.3-0",
                Some("MariaDB 10.11 11.8"),
            ),
            (
                "zabbix-server-pgsql=1:7.0.10+dfsg-2",
                "zabbix-server-pgsql=1:7.4.1",
                Some("Zabbix 7.0 7.4"),
            ),
        ] {
            assert_eq!(change(old, new).as_deref(), expected, "{old} {new}");
        }
    }
}
