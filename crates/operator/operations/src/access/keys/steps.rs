//! Takes the hosts through the steps of rotations.

use std::fs;

use anyhow::{Context as _, anyhow};
use hive_seeds::rotation::{self, Key, Rotation, Step};
use hive_upgrade::changes;

use super::fleet::Fleet;
use crate::access::host_copy;
use crate::admin_key::AdminKey;
use crate::context_folder::write;
use crate::error::{CommandError, Result};
use crate::hosts::upgrade::seeds;
use crate::swarm::claim;
use crate::{output, remote, ssh_files};

const LOG_DRIVERS: &str = "set -e; ids=$(docker service ls -q); [ -z \"$ids\" ] || \
    docker service inspect -f \"{{.Spec.Name}} {{json .Spec.TaskTemplate.LogDriver}}\" $ids";

/// Finishes the rotations. Returns the reason if the old CA has to stay for now.
pub fn run(
    fleet: &mut Fleet<'_>,
    mut rotations: Vec<Rotation>,
    finish: bool,
) -> Result<Option<CommandError>> {
    let (private, stage) = (&fleet.context.private, fleet.context.stage);
    let mut waiting = None;
    for (step, next, action) in [
        (Step::Trust, Some(Step::Switch), "accepting both keys"),
        (Step::Switch, Some(Step::Drop), "using the new key"),
        (Step::Drop, None, "dropping the old key"),
    ] {
        let mut due: Vec<_> = rotations
            .extract_if(.., |rotation| rotation.step == step)
            .collect();
        if due.is_empty() {
            continue;
        }
        let names = Vec::from_iter(due.iter().map(|rotation| rotation.key.to_string()));
        output::say(&format!("{}: {action}", names.join(", ")));
        claim::before_change(fleet.context.global)?;
        let hosts = Vec::from_iter(fleet.hosts.iter().map(|(host, _)| *host));
        host_copy::store(fleet.context, &hosts)?;
        update_hosts(fleet, due.iter().find(|rotation| rotation.key == Key::Seed))?;
        if step == Step::Switch
            && due
                .iter()
                .any(|rotation| matches!(rotation.key, Key::Ca | Key::Host(_)))
        {
            let names = Vec::from_iter(fleet.hosts.iter().map(|(host, _)| host.name.as_str()));
            let script = format!("hived repository check-peers {}", names.join(" "));
            fleet.wait_for("testing the new certificates", &script, "")?;
        }
        for mut rotation in due.drain(..) {
            match (&rotation.key, step) {
                (Key::Admin, Step::Trust) => check_admin_key(fleet, &rotation)?,
                (Key::Admin, Step::Drop) => report_other_copies(fleet, &rotation),
                (Key::Ca, Step::Switch) if !finish => {
                    waiting = users_of_old_ca(fleet, &rotation)?;
                    if waiting.is_some() {
                        continue;
                    }
                }
                _ => {}
            }
            if let Some(next) = next {
                rotation.enter(private, stage, next)?;
                rotations.push(rotation);
            } else {
                let key = rotation.key.clone();
                rotation.finish(private)?;
                output::say(&format!("{key}: replaced"));
                crate::swarm::history::note(fleet.context.global, format!("key {key} replaced"));
            }
        }
    }
    Ok(waiting)
}

/// Brings each host to the state of the stage directory, one at a time.
fn update_hosts(fleet: &mut Fleet<'_>, seed_key: Option<&Rotation>) -> Result<()> {
    let context = fleet.context;
    for (host, agent) in &mut fleet.hosts {
        claim::before_step(fleet.context.global);
        let mut update = || -> Result<()> {
            let (new, text) = seeds::wanted(context, host)?
                .context("its private keys are not in the stage directory")?;
            let old = agent.probe()?.seed.context("it has no seed")?;
            changes::check_seed(&old, &new)?;
            let is_current = seeds::trust_seed_key(context, agent)?;
            if !is_current || !changes::of_seed(&old, &new).is_empty() {
                crate::hosts::upgrade::stale::check_revert(context, host, agent, &old, &new)?;
                output::say(&format!("{}: delivering a new seed", host.name));
                agent.deliver_seed(&text, old.interfaces != new.interfaces)?;
                crate::hosts::upgrade::stale::record(context, host, &new)?;
            }
            ssh_files::forget_admin_key(&context.private, host.short_name())?;
            let command = match seed_key {
                Some(rotation) if rotation.step == Step::Trust => {
                    format!("add-seed-key {}", rotation.new)
                }
                Some(rotation) if rotation.step == Step::Drop => {
                    format!("keep-seed-key {}", rotation.new)
                }
                _ => return Ok(()),
            };
            agent.script(&format!("hived upgrade {command}")).output()?;
            Ok(())
        };
        update().map_err(|error| {
            error
                .about(&format!("updating {}", host.name))
                .hint("run the command again to continue")
        })?;
    }
    Ok(())
}

/// Logs in with nothing but the new key, and keeps the old one for hosts that were left out.
fn check_admin_key(fleet: &Fleet<'_>, rotation: &Rotation) -> Result<()> {
    let private = &fleet.context.private;
    let directory = tempfile::tempdir()?;
    let (key, config) = (
        directory.path().join("key"),
        directory.path().join("config"),
    );
    write(&key, 0o600, rotation.admin_key().unwrap_or_default())?;
    let current = fs::read_to_string(ssh_files::config_file(private)).unwrap_or_default();
    let lines = current
        .lines()
        .filter(|line| !line.trim_start().to_lowercase().starts_with("identityfile"));
    let text = format!(
        "IdentityFile {}\nIdentitiesOnly yes\nControlPath none\n{}\n",
        ssh_files::quoted(&key),
        Vec::from_iter(lines).join("\n")
    );
    write(&config, 0o600, text.as_bytes())?;
    let old = AdminKey::find(private)?.context("the stage has no admin key")?;
    for host in fleet.context.stage.hosts() {
        if fleet
            .hosts
            .iter()
            .any(|(member, _)| member.name == host.name)
        {
            let login = remote::on_host(&config, &host.name, 30, &["sudo", "-n", "true"]).output();
            login.with_context(|| {
                format!(
                    "logging in to {} with the new key; the old one stays in use",
                    host.name
                )
            })?;
        } else {
            ssh_files::keep_admin_key(private, host.short_name(), &old.file)?;
        }
    }
    Ok(())
}

/// The old key may also be in files that hive does not write.
fn report_other_copies(fleet: &Fleet<'_>, rotation: &Rotation) {
    let Some(key) = rotation::key_data(&rotation.old) else {
        return;
    };
    let script =
        format!("grep -lsF {key} /etc/ssh/authorized_keys.d/* /home/*/.ssh/authorized_keys; true");
    for (host, agent) in &fleet.hosts {
        for file in agent.script(&script).text().unwrap_or_default().lines() {
            output::warn(&format!(
                "{} still has the old admin key in {file}; remove it there",
                host.name
            ));
        }
    }
}

/// Containers keep the CA and the certificates that they were built or started with.
fn users_of_old_ca(fleet: &Fleet<'_>, rotation: &Rotation) -> Result<Option<CommandError>> {
    let drivers = fleet.on_manager("listing the services' log drivers", LOG_DRIVERS, "")?;
    let services: Vec<&str> = drivers
        .lines()
        .filter(|line| line.contains(hive_repository::TLS_AUTHORITY))
        .filter_map(|line| line.split(' ').next())
        .collect();
    let mut error = CommandError::from(anyhow!(
        "the hosts use the new CA, but still accept the old one, which containers depend on"
    ));
    if rotation.has_issued {
        error = error.hint(
            "renew the certificates in images with `hive build-images` and `hive deploy-services`",
        );
    }
    if !services.is_empty() {
        error = error.hint(format!(
            "restart the services that log over TLS with `docker service update --force SERVICE`: {}",
            services.join(", ")
        ));
    }
    let is_used = rotation.has_issued || !services.is_empty();
    Ok(is_used.then(|| error.hint("then run `hive keys rotate ca --finish`")))
}
