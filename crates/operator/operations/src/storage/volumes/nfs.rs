//! `nfs` volumes: a share or directory on the server, mounted by Docker's `local` driver.
//!
//! Cloud clients block, so this runs before and after the swarm session.

use std::collections::BTreeMap;

use anyhow::{Context as _, anyhow, ensure};
use hive_deploy::desired::VolumeSource;
use hive_providers::cloud::{Cloud, NfsExport};
use hive_site::Provider;
use hive_site::service::model::VolumeKind;
use hive_ssh::remote;
use hive_system::{Failure, Program};

use crate::error::Result;
use crate::provisioning::{cloud, machines};
use crate::site::hive_variables::Variables;
use crate::site::outside;
use crate::site::phase_context::Context;
use crate::workloads::desired::Wanted;
use crate::{output, ssh_files};

const DEFAULT_OPTIONS: &str = "nfsvers=4.1,hard";
/// The exit status of ssh if it cannot connect.
const UNREACHABLE: i32 = 255;

/// The storage of one volume.
pub struct Share {
    pub volume: String,
    pub export: NfsExport,
    size: Option<u64>,
}

/// Locates the selected `nfs` volumes and gives them their driver options. Changes nothing on the server.
pub fn resolve(context: &Context<'_>, wanted: &mut Wanted) -> Result<Vec<Share>> {
    let (limit, mut shares) = (&context.options.limit, Vec::new());
    for volume in &mut wanted.desired.volumes {
        let name = &volume.name;
        let VolumeKind::Nfs { size } = wanted.services.volumes[name].kind else {
            continue;
        };
        if !limit.is_empty() && !limit.contains(name) {
            continue;
        }
        // A local trial must not touch the data of the real stage.
        let is_trial = context.folder.test_copy()?.is_some()
            || (!context.stage.provider.is_local()
                && machines::are_here(&context.private, context.stage));
        let mut options = BTreeMap::new();
        if is_trial {
            output::warn(&format!(
                "the nfs volume {name} is a local volume on each of these VMs"
            ));
        } else if let Some(export) = export(context, name)? {
            options.insert("type".into(), "nfs".into());
            options.insert("device".into(), export.device());
            options.insert(
                "o".into(),
                format!("addr={},{}", export.server, export.options),
            );
            shares.push(Share {
                volume: name.clone(),
                export,
                size,
            });
        } else {
            continue;
        }
        volume.source = VolumeSource::Driver {
            driver: "local".into(),
            options,
        };
    }
    Ok(shares)
}

/// Whether the stage has a server for `nfs` volumes. Contacts nothing.
pub(crate) fn has_server(context: &Context<'_>, variables: &Variables<'_>) -> Result<bool> {
    match variables.text("hive_nfs_server")? {
        Some(server) => Ok(on_server(&server, DEFAULT_OPTIONS, "").map(|_| true)?),
        None => Ok(matches!(
            context.stage.provider,
            Provider::Aws | Provider::Azure | Provider::Gcp
        )),
    }
}

fn export(context: &Context<'_>, volume: &str) -> Result<Option<NfsExport>> {
    let evaluation = outside::evaluation(&context.folder.site, &context.variables)?;
    let variables = Variables::new(context, &evaluation);
    if let Some(server) = variables.text("hive_nfs_server")? {
        let options = variables.text("hive_nfs_options")?;
        // Stages may share the export.
        let directory = format!("{}-{}-{volume}", context.stage.site, context.stage.name);
        return Ok(Some(on_server(
            &server,
            options.as_deref().unwrap_or(DEFAULT_OPTIONS),
            &directory,
        )?));
    }
    if !matches!(
        context.stage.provider,
        Provider::Aws | Provider::Azure | Provider::Gcp
    ) {
        return Ok(None);
    }
    match in_cloud(context, |cloud| cloud.nfs_export(volume)) {
        // The volume may exist on the hosts already. If not, it is reported as missing.
        Err(error) if !context.options.destroy => {
            output::warn(&format!(
                "cannot locate the share of volume {volume}:\n{}",
                error.text().trim_end()
            ));
            Ok(None)
        }
        other => other.map(Some),
    }
}

fn on_server(location: &str, options: &str, directory: &str) -> anyhow::Result<NfsExport> {
    let (server, path) = location.split_once(':').unwrap_or_default();
    ensure!(
        server.starts_with(|c: char| c.is_ascii_alphanumeric())
            && server
                .bytes()
                .all(|b| b.is_ascii_alphanumeric() || b".-".contains(&b))
            && path.starts_with('/')
            && !path.starts_with("//"),
        "`hive_nfs_server` is {location:?}; write a host name or IPv4 address and a path, such as nas.example.com:/export"
    );
    Ok(NfsExport {
        server: server.into(),
        path: path.into(),
        directory: Some(directory.into()),
        options: options.into(),
    })
}

fn in_cloud<T>(context: &Context<'_>, work: impl FnOnce(&Cloud<'_>) -> Result<T>) -> Result<T> {
    cloud::with(context.folder, context.stage, &[], &|| Ok(()), work)
}

impl Share {
    /// Creates the storage unless it exists.
    pub fn create(&self, context: &Context<'_>) -> Result<()> {
        match &self.export.directory {
            Some(directory) => self.on_any_host(context, "create", directory),
            None => in_cloud(context, |cloud| {
                cloud.create_nfs_share(&self.volume, self.size)
            }),
        }
    }

    /// Deletes the storage and its data.
    pub fn delete(&self, context: &Context<'_>) -> Result<()> {
        match &self.export.directory {
            Some(directory) => self.on_any_host(context, "delete", directory),
            None => in_cloud(context, |cloud| cloud.delete_nfs_share(&self.volume)),
        }
    }

    fn on_any_host(&self, context: &Context<'_>, verb: &str, directory: &str) -> Result<()> {
        let NfsExport {
            server,
            path,
            options,
            ..
        } = &self.export;
        let command = Program::new("sudo")
            .args(["-n", "sh", "-eus", verb, server, path, options, directory])
            .to_string();
        let config = ssh_files::config_file(&context.private);
        let mut result = Err(anyhow!("no host is reachable; check `hive status`"));
        for host in context.stage.hosts().iter().filter(|host| host.is_hive()) {
            result = match remote::on_host(&config, &host.name, 20, &[&command])
                .stdin(include_str!("nfs_directory.sh"))
                .output()
            {
                Err(Failure::Failed { status, .. }) if status.code() == Some(UNREACHABLE) => {
                    continue;
                }
                Err(Failure::Failed { stderr, .. }) => Err(anyhow!(
                    "{stderr}\ncheck that root on {} may mount and write the export",
                    host.name
                )),
                other => other.map(drop).map_err(Into::into),
            };
            break;
        }
        Ok(result
            .with_context(|| format!("cannot {verb} volume {} on {server}:{path}", self.volume))?)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_server_is_a_host_and_an_absolute_path() {
        for (location, device) in [
            ("nas:/a", ":/a/data"),
            ("nas:/a/", ":/a/data"),
            ("192.0.2.1:/", ":/data"),
        ] {
            assert_eq!(on_server(location, "", "data").unwrap().device(), device);
        }
        for location in ["nas", "nas:a", ":/a", "nas,ro:/a", "nfs://nas/a"] {
            assert!(on_server(location, "", "data").is_err(), "{location}");
        }
    }
}
