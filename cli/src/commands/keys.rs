//! `hive keys`: lists and replaces the keys of a stage.

use std::process::ExitCode;

use hive_operations::access::keys::{self, Request};
use hive_operations::invocation::args::Global;
use hive_operations::site::site_folder::SiteFolder;
use hive_operations::workflow::phases::Context;
use hive_seeds::rotation::Key;

use crate::error::{Result, Usage};
use crate::{calendar, output};

/// The subcommands.
#[derive(Debug, clap::Subcommand)]
pub enum Keys {
    /// Show the purpose, location and expiry of each key
    #[command(visible_alias = "ls")]
    List {
        /// Print JSON
        #[arg(long)]
        json: bool,
    },
    /// Replace keys on a running stage
    #[command(
        after_help = "The hosts first accept both keys, then use the new one, and then drop the old one. \
        After an interruption, the same command continues. Nothing is dropped while a host is unreachable, \
        unless --without names it."
    )]
    Rotate {
        /// ca, seed, admin, secrets, drbd, join-tokens, the name of a host, or all
        #[arg(required = true, value_name = "KEY")]
        keys: Vec<String>,
        /// Leave out these hosts, separated by commas; `hive setup-hosts` updates them later
        #[arg(long, value_name = "HOSTS", value_delimiter = ',')]
        without: Vec<String>,
        /// Drop the old CA even if containers may still use it
        #[arg(long)]
        finish: bool,
    },
}

impl Keys {
    /// Runs the subcommand.
    pub fn run(self, global: &Global) -> Result<ExitCode> {
        let folder = SiteFolder::open(global)?;
        let context = Context::outside_phase(global, &folder)?;
        match self {
            Self::List { json: true } => output::json("keys", &keys::list(&context)?)?,
            Self::List { json: false } => {
                let rows = keys::list(&context)?.into_iter().map(|key| {
                    let expiry = key
                        .expires
                        .map(|time| calendar::utc(time).date().to_string());
                    let note = if key.is_rotating {
                        " (rotation unfinished)"
                    } else {
                        ""
                    };
                    vec![
                        key.name,
                        expiry.unwrap_or_else(|| "never".into()),
                        key.location,
                        key.purpose.to_owned() + note,
                    ]
                });
                output::data(&output::table(
                    &["KEY", "EXPIRES", "LOCATION", "PURPOSE"],
                    &Vec::from_iter(rows),
                ))?;
            }
            Self::Rotate {
                keys,
                without,
                finish,
            } => {
                keys::rotate(&context, &request(&context, &keys, &without, finish)?)?;
            }
        }
        Ok(ExitCode::SUCCESS)
    }
}

fn request(
    context: &Context<'_>,
    names: &[String],
    without: &[String],
    finish: bool,
) -> Result<Request> {
    let stage = context.stage;
    let short_name = |name: &str| stage.host(name).map(|host| host.short_name().to_owned());
    let mut request = Request {
        finish,
        ..Request::default()
    };
    for name in without {
        let unknown = || Usage(format!("stage {} has no host `{name}`", stage.name));
        request
            .without
            .insert(short_name(name).ok_or_else(unknown)?);
    }
    for name in names {
        match name.as_str() {
            "ca" => request.keys.extend([Key::Ca]),
            "seed" => request.keys.extend([Key::Seed]),
            "admin" => request.keys.extend([Key::Admin]),
            "secrets" => request.secrets = true,
            "drbd" => request.drbd = true,
            "join-tokens" => request.join_tokens = true,
            "all" => {
                let hosts = stage
                    .hosts()
                    .iter()
                    .map(|host| Key::Host(host.short_name().to_owned()));
                request
                    .keys
                    .extend(hosts.chain([Key::Ca, Key::Seed, Key::Admin]));
                (request.secrets, request.drbd, request.join_tokens) = (true, true, true);
            }
            name => {
                let unknown = || {
                    Usage(format!(
                        "`{name}` is not a host of stage {}, nor one of ca, seed, admin, secrets, drbd, join-tokens and all",
                        stage.name
                    ))
                };
                request
                    .keys
                    .insert(Key::Host(short_name(name).ok_or_else(unknown)?));
            }
        }
    }
    Ok(request)
}
