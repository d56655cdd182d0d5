//! Asks on a terminal for what the flags of `hive init` would say.

use std::io::{self, IsTerminal as _, Write as _};
use std::net::Ipv4Addr;
use std::path::Path;

use hive_operations::workflow::new_site::{Application, Request, check_addresses};
use rustix::process::{getpgrp, getpid};

use crate::error::{Result, Usage};
use crate::output;

/// Whether the operator typed the command. A script on a terminal does not expect questions, and its commands do not lead
/// a process group.
pub fn is_possible() -> bool {
    io::stdin().is_terminal() && io::stderr().is_terminal() && getpgrp() == getpid()
}

/// Repeats the question until `parse` accepts the response. An empty one is `None`.
fn ask<T>(question: &str, parse: impl Fn(&str) -> Result<T>) -> Result<Option<T>> {
    loop {
        eprint!("{question}: ");
        io::stderr().flush()?;
        let mut line = String::new();
        if io::stdin().read_line(&mut line)? == 0 {
            return Err(Usage("no response; nothing was written".into()).into());
        }
        match Some(line.trim())
            .filter(|text| !text.is_empty())
            .map(&parse)
            .transpose()
        {
            Ok(response) => return Ok(response),
            Err(error) => output::say(error.text().trim_end()),
        }
    }
}

fn addresses(text: &str) -> Result<Vec<Ipv4Addr>> {
    let words = text.split([',', ' ']).filter(|word| !word.is_empty());
    let parse = |word: &str| {
        word.parse()
            .map_err(|_| Usage(format!("`{word}` is not an IPv4 address")))
    };
    let addresses = words
        .map(parse)
        .collect::<std::result::Result<Vec<_>, _>>()?;
    check_addresses(&addresses)?;
    Ok(addresses)
}

/// `None` if the operator wants the sample site.
pub fn request(site: &Path) -> Result<Option<Request>> {
    let read = |path: &str| Application::read(Path::new(path), site);
    let application = ask("Compose file (Enter for a sample service)", read)?;
    let addresses = ask(
        "Addresses of one or three servers (Enter for local VMs only)",
        addresses,
    )?;
    if application.is_none() && addresses.is_none() {
        return Ok(None);
    }
    let mut request = Request {
        addresses: addresses.unwrap_or_default(),
        ..Request::default()
    };
    if let Some(application) = &application {
        request.domain = ask("Domain for HTTPS (Enter for none)", |text| {
            Ok(text.to_owned())
        })?;
        let candidates = application.web_services();
        let question = format!("Service that gets it ({})", candidates.join(", "));
        let choose = |name: &str| match candidates.contains(&name) {
            true => Ok(name.to_owned()),
            false => Err(Usage(format!("`{name}` is not one of these")).into()),
        };
        while request.domain.is_some() && candidates.len() > 1 && request.service.is_none() {
            request.service = ask(&question, choose)?;
        }
    }
    Ok(Some(Request {
        application,
        ..request
    }))
}
