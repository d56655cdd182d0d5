//! Installs Zabbix on the repository host during `setup-hosts`.

use std::fs;
use std::process::Stdio;

use anyhow::{Context as _, anyhow};
use hive_builder::oci::{self, Image, ImageSpec};
use hive_builder::recipe::TreeFile;
use hive_repository::request::Request;
use hive_repository::zabbix::{Probe, image};
use hive_site::Host;

use crate::context_folder::{self, ContextFolder};
use crate::error::Result;
use crate::repository::{Remote, is_selected, own_repository};
use crate::site::hive_variables::Variables;
use crate::site::phase_context::Context;
use crate::site::{outside, random};
use crate::{baking, output};

/// In the context directory; exists once Zabbix has been installed.
const PASSWORD_FILE: &str = "zabbix_password";

/// The variable `hive_zabbix`; unset means "if the host is large enough".
fn requested(context: &Context<'_>) -> Result<Option<bool>> {
    let evaluation = outside::evaluation(&context.folder.site, &context.variables)?;
    Variables::new(context, &evaluation).truth("hive_zabbix")
}

fn check_host(context: &Context<'_>, host: &Host, memory_mb: Option<u64>) -> anyhow::Result<()> {
    anyhow::ensure!(
        context.stage.image.suite != "bookworm",
        "Debian 12 does not have Zabbix 7"
    );
    let needed = if host.is_hive() { 4096 } else { 2048 };
    // The kernel reports less than the nominal size.
    match memory_mb.filter(|memory| *memory < needed * 7 / 8) {
        Some(memory) => Err(anyhow!(
            "{} has {memory} MB of memory and would need {needed} MB",
            host.short_name()
        )),
        None => Ok(()),
    }
}

/// The image, unless the inventory rules Zabbix out.
pub fn wanted_image(context: &Context<'_>) -> Result<Option<ImageSpec>> {
    let fits = own_repository(context.stage)
        .is_some_and(|host| check_host(context, host, host.memory_mb).is_ok());
    Ok((fits && requested(context)? != Some(false)).then(spec))
}

fn spec() -> ImageSpec {
    let mut spec = ImageSpec::new(
        image::NAME,
        image::PACKAGES
            .iter()
            .map(|&name| name.to_owned())
            .collect(),
    )
    .with_suite(Some(image::SUITE));
    let file = |&(path, mode, content): &(&str, u32, &str)| TreeFile {
        path: path.into(),
        mode,
        content: content.into(),
    };
    spec.files = image::FILES.iter().map(file).collect();
    spec.scripts = vec![("cleanup".into(), image::CLEANUP.into())];
    spec.config.entrypoint = Some(vec![image::ENTRYPOINT.into()]);
    spec
}

pub(crate) fn set_up(context: &Context<'_>, host: &Host) -> Result<()> {
    let (requested, remote) = (requested(context)?, Remote::new(&context.private, host));
    let (enabled, password) = (
        requested != Some(false),
        context.private.path(PASSWORD_FILE),
    );
    if is_selected(context, host) {
        if !enabled && password.exists() {
            remote.call(&Request::StopZabbix)?;
        } else if enabled && let Err(error) = install(context, host, &remote) {
            // Services do not depend on monitoring, so the phase fails only if the site asked for it.
            if requested.is_some() {
                return Err(error.about("installing Zabbix"));
            }
            output::warn(&format!(
                "Zabbix was not installed (`hive set zabbix false` turns it off): {}",
                error.last_cause()
            ));
        }
    }
    for host in context
        .stage
        .hosts()
        .iter()
        .filter(|host| password.exists() && is_selected(context, host))
    {
        if let Err(error) = Remote::new(&context.private, host).call(&Request::ZabbixAgent(enabled))
        {
            output::warn(&format!("configuring the Zabbix agent: {error}"));
        }
    }
    Ok(())
}

fn install(context: &Context<'_>, host: &Host, remote: &Remote) -> Result<()> {
    check_host(context, host, host.memory_mb)?;
    let probe: Probe = remote.query(&Request::ProbeZabbix)?;
    check_host(context, host, Some(probe.memory_mb))?;
    let image = baking::from_lock(context, &spec())?;
    if probe.image.as_deref() != Some(image.id()) {
        output::say(&format!(
            "{}: installing Zabbix; its first start takes a few minutes",
            host.name
        ));
        load(remote, image)?;
    }
    remote.call(&Request::StartZabbix(password(&context.private)?))?;
    Ok(())
}

fn load(remote: &Remote, image: Image) -> Result<()> {
    let ssh = remote.ssh(&["docker", "load", "--quiet"]);
    let mut child = ssh
        .command()
        .stdin(Stdio::piped())
        .stdout(Stdio::null())
        .spawn()
        .map_err(|error| ssh.start_error(error))?;
    let input = child.stdin.take().context("ssh has no standard input")?;
    let written = oci::archive::write(&[(format!("{}:latest", image::NAME), image)], input);
    let status = child.wait()?;
    written.context("sending the Zabbix image")?;
    match status.success() {
        true => Ok(()),
        false => Err(anyhow!("`docker load` failed on {} ({status})", remote.host).into()),
    }
}

fn password(private: &ContextFolder) -> Result<String> {
    let (_guard, path) = (private.lock()?, private.path(PASSWORD_FILE));
    if !path.exists() {
        context_folder::write(&path, 0o600, &random::letters(24)?)?;
    }
    match fs::read_to_string(&path)?
        .trim_start_matches('\u{feff}')
        .trim()
    {
        "" => Err(anyhow!(
            "{} is empty; delete it to generate a password",
            path.display()
        )
        .into()),
        password => Ok(password.to_owned()),
    }
}

/// How to log in, for `hive ssh -z`.
pub fn login_hint(private: &ContextFolder, forward: &str) -> Option<String> {
    let (path, port) = (private.path(PASSWORD_FILE), forward.split(':').nth(1)?);
    path.exists().then(|| {
        format!(
            "Zabbix: http://localhost:{port}/, user Admin, password in {}",
            path.display()
        )
    })
}
