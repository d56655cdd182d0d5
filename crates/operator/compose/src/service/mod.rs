//! Reads a service of a Compose file.

mod container;
mod deploy;
pub(crate) mod environment;
mod health;
mod mount;
pub(crate) mod port;
mod validate;

use hive_deploy::desired::Owner;
use hive_site::service::model::{EndpointMode, Image, Logging, PublishMode, Service, StackMember};

pub(crate) use self::environment::escape_templates;
use crate::attachment;
use crate::fields::Fields;
use crate::ignored::{self, Ignored};
use crate::stack::Context;
use hive_site::yaml::report::Report;
use hive_site::yaml::tree::Entry;

const KNOWN: [&str; 37] = [
    "image",
    "command",
    "entrypoint",
    "environment",
    "env_file",
    "ports",
    "volumes",
    "networks",
    "secrets",
    "configs",
    "labels",
    "deploy",
    "healthcheck",
    "logging",
    "stop_grace_period",
    "stop_signal",
    "user",
    "group_add",
    "oom_score_adj",
    "working_dir",
    "hostname",
    "extra_hosts",
    "dns",
    "dns_search",
    "dns_opt",
    "cap_add",
    "cap_drop",
    "sysctls",
    "ulimits",
    "init",
    "read_only",
    "tty",
    "stdin_open",
    "tmpfs",
    "restart",
    "extends",
    "log_driver",
];
const NOTHING: [Ignored; 0] = [];
/// The longest name of a service that docker takes.
const LONGEST: usize = 63;

/// A service, and what the stack has to know of it.
pub(crate) struct Read {
    pub service: Service,
    /// Its networks by their names in the file.
    pub networks: Vec<String>,
    /// Ports that it takes on all hosts.
    pub ports: Vec<port::Found>,
}

pub(crate) fn read(entry: &Entry, context: &Context<'_>, report: &mut Report<'_>) -> Option<Read> {
    let key = &entry.key;
    let what = format!("service `{key}`");
    let name = context.scoped(key);
    check_name(entry, &name, report);
    let fields = Fields::of(&entry.node, &what, &KNOWN, &ignored::SERVICE, report)?;
    refuse(&fields, report);
    validate::service(&entry.node, report);
    let image = fields.text("image", report);
    if image.is_none() && fields.get("image").is_none() {
        let help = match entry.node.get("build") {
            Some(_) => "build and push it before, and name it here: a swarm builds nothing",
            None => "write `image: NAME:TAG`",
        };
        report.error(entry.place, format!("{what} has no image"), help);
    }
    let mut service = Service {
        name,
        stack: Some(StackMember {
            stack: context.name.to_owned(),
            key: key.clone(),
            http_port: None,
        }),
        image: Image::Reference(image.unwrap_or_default()),
        logging: logging(&fields, &what, report),
        ..container::read(&fields, &what, context, report)
    };
    let networks = attachment::read(&fields, key, context, &mut service, report);
    deploy::read(&fields, &what, &mut service, report);
    let owner = Owner::stack(context.name);
    service.labels.insert(owner.label, owner.value);
    let mut taken = port::read(&fields, &what, report);
    service.ports = taken.iter().map(|(port, _)| port.clone()).collect();
    taken.retain(|(port, _)| port.mode == PublishMode::Ingress && port.published != 0);
    if service.endpoint_mode == EndpointMode::Dnsrr
        && let Some((_, place)) = taken.first()
    {
        report.error(
            *place,
            format!("{what} has endpoint_mode dnsrr and publishes a port on all hosts"),
            "publish it with mode: host, or omit endpoint_mode",
        );
    }
    Some(Read {
        service,
        networks,
        ports: taken,
    })
}

fn check_name(entry: &Entry, name: &str, report: &mut Report<'_>) {
    let good = |c: char| c.is_ascii_alphanumeric() || "_-.".contains(c);
    if entry.key.is_empty() || !entry.key.chars().all(good) {
        report.error(
            entry.place,
            format!("`{}` can't be the name of a service", entry.key),
            "letters, digits, `-`, `_` and `.` are allowed",
        );
    } else if name.contains('.') || name.ends_with(['-', '_']) {
        report.error(
            entry.place,
            format!("Swarm rejects the service name `{name}`"),
            "use no dots in stack and service names, and end with a letter or digit",
        );
    } else if name.len() > LONGEST {
        report.error(
            entry.place,
            format!(
                "the service would be called {name}, which has {} letters",
                name.len()
            ),
            format!("docker takes {LONGEST}; shorten it or the stack's name"),
        );
    }
}

/// What can't be left out without changing what is meant.
fn refuse(fields: &Fields<'_>, report: &mut Report<'_>) {
    if fields.get("log_driver").is_some() {
        report.error(
            fields.place_of("log_driver"),
            "`log_driver` is from version 1 of compose files",
            "write logging: with driver and options",
        );
    }
}

fn logging(service: &Fields<'_>, what: &str, report: &mut Report<'_>) -> Option<Logging> {
    let node = service.get("logging")?;
    let what = format!("`logging` of {what}");
    let fields = Fields::of(node, what, &["driver", "options"], &NOTHING, report)?;
    Some(Logging {
        driver: fields.text("driver", report).unwrap_or_default(),
        options: fields.labels("options", report),
    })
}
