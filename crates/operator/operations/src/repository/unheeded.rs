//! Attributes that have no effect if the repository host is shared or runs an old image.

use hive_site::service::model::{Service, Services};

/// Whether a service has an attribute.
type Has = fn(&Service) -> bool;

/// What to warn of; `limit` names the services that count, all when it is empty.
pub fn unheeded(services: &Services, limit: &[String]) -> Option<String> {
    let attributes: [(&str, Has); 4] = [
        ("dump", |service| {
            service.backup_scripts.iter().any(|it| it.dump.is_some())
        }),
        ("backup_scripts", |service| {
            service.backup_scripts.iter().any(|it| it.dump.is_none())
        }),
        ("monitor_error", |service| !service.monitor_error.is_empty()),
        ("ignore_error", |service| !service.ignore_error.is_empty()),
    ];
    let counts = |name: &String| limit.is_empty() || limit.contains(name);
    let told = attributes.iter().filter_map(|(attribute, has)| {
        let services = services.services.iter();
        let names: Vec<&str> = services
            .filter(|(name, service)| counts(name) && has(service))
            .map(|(name, _)| name.as_str())
            .collect();
        (!names.is_empty()).then(|| format!("{attribute} of {}", names.join(", ")))
    });
    let told: Vec<String> = told.collect();
    (!told.is_empty()).then(|| {
        format!(
            "this stage has no repository host that runs backups and checks logs, so these have no effect: {}",
            told.join("; ")
        )
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use hive_site::service::{HiveWide, Kept};
    use hive_site::{SourceFile, StageName, sample};

    #[test]
    fn services_and_attributes_without_effect_are_named() {
        let text = "plugin: hive_services\nservices:\n  db:\n    image: db\n    \
                    backup_scripts: [{name: all, directory: /data}]\n  web:\n    image: web\n    \
                    backup_scripts: [{name: pages, directory: /srv}]\n    monitor_error: [ERROR]\n  \
                    quiet:\n    image: web\n";
        let files = [
            ("inventory/hive.yml", sample::FILES[0].text),
            ("inventory/services.yml", text),
        ];
        let files = files.map(|(path, text)| SourceFile {
            path: path.into(),
            text: text.into(),
        });
        let site = hive_site::parse(&files).unwrap().site;
        let hive = HiveWide::of_stage(site.stage(&StageName::Private).unwrap());
        let read = site.services_as_written(StageName::Private, &hive, &Kept::default());
        let services = read.unwrap().unwrap().services;
        let told = unheeded(&services, &[]).unwrap();
        assert!(
            told.ends_with(": backup_scripts of db, web; monitor_error of web"),
            "{told}"
        );
        let told = unheeded(&services, &["db".to_owned()]).unwrap();
        assert!(told.ends_with(": backup_scripts of db"), "{told}");
        assert_eq!(unheeded(&services, &["quiet".to_owned()]), None);
    }
}
