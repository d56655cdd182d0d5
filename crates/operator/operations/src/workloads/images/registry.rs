//! The site registry on the repository host, managed over ssh through `/usr/lib/hive/registry`.

use std::fs;

use anyhow::{Context as _, anyhow};
use hive_builder::oci::Image;
use hive_builder::progress::Progress;
use hive_registry::{Login, Registry};
use hive_site::Host;
use hive_site::service::HiveWide;
use hive_system::Failure;

use crate::context_folder::{self, ContextFolder};
use crate::error::{CommandError, Result};
use crate::invocation::progress::Reporter;
use crate::site::credentials::HAS_PULL_LOGIN;
use crate::site::hive_variables::Variables;
use crate::site::phase_context::Context;
use crate::site::{outside, random};
use crate::{output, remote, site_keys, ssh_files};

const SCRIPT: &str = "/usr/lib/hive/registry";
/// The script's exit status on a host without a registry.
const UNSUPPORTED: i32 = 3;
const DEFAULT_PORT: u16 = 5000;
const CONNECT_TIMEOUT: u64 = 30;

/// Reads the registry password, generating it on first use.
pub fn password(private: &ContextFolder) -> Result<String> {
    context_folder::make_folder(&private.path(""))?;
    let _guard = private.lock()?;
    let path = private.path("registry_password");
    if !path.exists() {
        // Sites reuse it as a database password, so it has letters and digits only.
        context_folder::write(&path, 0o600, &random::letters(32)?)?;
    }
    let text = fs::read_to_string(&path).with_context(|| format!("reading {}", path.display()))?;
    match text.trim_end() {
        "" => Err(anyhow!(
            "{} is empty; delete it to generate a password",
            path.display()
        )
        .into()),
        password => Ok(password.to_owned()),
    }
}

struct Settings {
    address: String,
    port: u16,
    user: String,
}

impl Settings {
    fn of(context: &Context<'_>) -> Result<Self> {
        let evaluation = outside::evaluation(&context.folder.site, &context.variables)?;
        let variables = Variables::new(context, &evaluation);
        let default = HiveWide::of_stage(context.stage).registry;
        let (host, port) = default.rsplit_once(':').unwrap_or_default();
        let port = variables
            .port("hive_registry_port")?
            .map_or_else(|| port.parse(), Ok)?;
        let user = variables
            .text("hive_docker_login_user")?
            .unwrap_or_else(|| "hive".into());
        Ok(Self {
            address: format!("{host}:{port}"),
            port,
            user,
        })
    }

    fn login(&self, context: &Context<'_>) -> Result<Login> {
        Ok(Login {
            user: self.user.clone(),
            password: password(&context.private)?,
        })
    }
}

/// Host and port of the registry, as in image references.
pub fn address(context: &Context<'_>) -> Result<String> {
    Ok(Settings::of(context)?.address)
}

fn repository<'a>(context: &Context<'a>) -> Result<&'a Host> {
    let stage = context.stage;
    let host = stage
        .repository()
        .filter(|_| stage.shared_repository.is_none());
    Ok(host.with_context(|| {
        format!(
            "stage {} has no registry of its own; remove `shared_repository` to get one",
            stage.name
        )
    })?)
}

/// Runs the script on a host. Returns `None` if the host's image has no registry.
fn run(
    context: &Context<'_>,
    host: &Host,
    arguments: &str,
    input: String,
) -> Result<Option<String>> {
    let command = format!("test -x {SCRIPT} || exit {UNSUPPORTED}; sudo -n {SCRIPT} {arguments}");
    let config = ssh_files::config_file(&context.private);
    let program = remote::on_host(&config, &host.name, CONNECT_TIMEOUT, &[&command]);
    match program.stdin(input).text() {
        Err(Failure::Failed { status, .. }) if status.code() == Some(UNSUPPORTED) => Ok(None),
        Err(Failure::Failed { stderr, .. }) if !stderr.is_empty() => {
            let error = anyhow!("managing the registry on {}: {stderr}", host.name);
            Err(CommandError::from(error).hint("check the host with `hive status`"))
        }
        output => Ok(Some(output?)),
    }
}

/// Runs a subcommand that installs the logins. Returns whether the host's image has a registry.
fn send_logins(
    context: &Context<'_>,
    host: &Host,
    arguments: &str,
    settings: &Settings,
) -> Result<bool> {
    let login = settings.login(context)?;
    let lines =
        login.htpasswd(&settings.address)? + &login.pull_only().htpasswd(&settings.address)?;
    let output = run(context, host, arguments, lines)?;
    let marker = context.private.path(HAS_PULL_LOGIN);
    if output
        .as_ref()
        .is_some_and(|text| text.contains("pull-login"))
    {
        context_folder::write(&marker, 0o644, b"")?;
    } else if marker.exists() {
        fs::remove_file(marker)?;
    }
    Ok(output.is_some())
}

/// The registry's part of `setup-hosts`: sends the password hash and a non-default port.
pub fn set_up(context: &Context<'_>) -> Result<()> {
    let (stage, limit) = (context.stage, &context.options.limit);
    if context.options.check || stage.shared_repository.is_some() {
        return Ok(());
    }
    let settings = Settings::of(context)?;
    let arguments = format!("configure {}", settings.port);
    for host in stage.hosts() {
        let mut named = limit.iter().filter_map(|name| stage.host(name));
        if !limit.is_empty() && !named.any(|named| named.name == host.name) {
            continue;
        }
        if host.is_repository() {
            if !send_logins(context, host, &arguments, &settings)? {
                output::say(&format!("{}: no registry in this host's image", host.name));
            }
        } else if settings.port != DEFAULT_PORT {
            run(context, host, &arguments, String::new())?;
        }
    }
    Ok(())
}

/// Starts the registry if necessary and connects to it.
pub fn connect(context: &Context<'_>) -> Result<Registry> {
    let host = repository(context)?;
    let config = ssh_files::config_file(&context.private);
    let Some(keys) = site_keys::find_public(&context.private)?.filter(|_| config.exists()) else {
        let error = anyhow!(
            "stage {} has no hosts yet, so its registry is not running",
            context.stage.name
        );
        return Err(CommandError::from(error).hint("run `hive apply`"));
    };
    let settings = Settings::of(context)?;
    let login = settings.login(context)?;
    let (address, port) = (settings.address.clone(), settings.port);
    if !send_logins(context, host, &format!("start {port}"), &settings)? {
        let error = anyhow!("{} runs an image without a registry", host.name);
        return Err(CommandError::from(error).hint(
            "run `hive lock` and `hive bake`, then reinstall the stage's hosts one at a time",
        ));
    }
    let relay = hive_ssh::sharing::ssh(&config, &host.name)
        .args([
            "-o",
            "BatchMode=yes",
            "-o",
            "LogLevel=ERROR",
            "-o",
            "ServerAliveInterval=20",
        ])
        .args(["-W", &format!("127.0.0.1:{port}"), &host.name]);
    Ok(Registry::through(relay, &address, &keys.authority, login)?)
}

/// Pushes an image and reports progress. Returns whether the registry changed.
pub fn push(registry: &Registry, image: &Image, name: &str) -> Result<bool> {
    let (reporter, step) = (Reporter::new(), format!("push {name}"));
    reporter.begin(
        &step,
        &output::size(image.blobs().map(|blob| blob.size).sum()),
    );
    let changed = registry.push(image, name)?;
    reporter.finish(&step, if changed { "" } else { "up to date" });
    Ok(changed)
}

/// Runs a subcommand of the script on the repository host.
pub(crate) fn manage(context: &Context<'_>, arguments: &str, input: String) -> Result<String> {
    let output = run(context, repository(context)?, arguments, input)?;
    Ok(output.context("the repository host has no registry")?)
}

/// The script's input that keeps these images.
pub(super) fn keep_list(registry: &Registry, references: &[String]) -> Result<String> {
    Ok(registry.reachable(references)?.join("\n") + "\nend\n")
}

/// Runs `gc` or `gc-aged`, which keeps the tagged images and `in_use`. Returns the bytes freed.
pub(super) fn sweep(
    context: &Context<'_>,
    registry: &Registry,
    subcommand: &str,
    mut in_use: Vec<String>,
) -> Result<u64> {
    in_use.extend(registry.list()?.into_iter().map(|image| image.reference));
    let freed = manage(context, subcommand, keep_list(registry, &in_use)?)?;
    let freed = freed.lines().next_back().unwrap_or_default().parse();
    Ok(freed.context("parsing the result of garbage collection")?)
}

/// Deletes untagged images other than `in_use`. Returns the bytes freed.
pub fn collect_garbage(context: &Context<'_>, in_use: Vec<String>) -> Result<u64> {
    sweep(context, &connect(context)?, "gc", in_use)
}
