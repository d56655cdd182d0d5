//! Asks on a terminal for what the flags of `hive init` would say.

use std::io::{self, IsTerminal as _, Write as _};
use std::net::Ipv4Addr;
use std::path::Path;

use hive_operations::workflow::new_site::{
    Application, Question, Request, Selection, check_addresses, compose_file,
};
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

/// Asks about the application. Without a terminal or a response, the question stays open.
pub fn choose(question: &Question) -> Result<Option<String>> {
    if !is_possible() {
        return Ok(None);
    }
    let choices = match question.choices.is_empty() {
        true => "a port number".to_owned(),
        false => question.choices.join(", "),
    };
    let prompt = format!("{}? ({choices}; Enter to decide later)", question.text);
    ask(&prompt, |text| match question.accepts(text) {
        true => Ok(text.to_owned()),
        false => Err(Usage(format!("expected {choices}")).into()),
    })
}

/// `None` if the operator wants the sample site.
pub fn request(site: &Path) -> Result<Option<Request>> {
    let read = |path: &Path| {
        let files = vec![path.to_owned()];
        Application::read(
            &Selection {
                files,
                ..Selection::default()
            },
            site,
            &choose,
        )
    };
    let found = compose_file(site);
    let default = found
        .as_ref()
        .map_or("a sample service".into(), |file| file.display().to_string());
    let application = match ask(&format!("Compose file (Enter for {default})"), |path| {
        read(Path::new(path))
    })? {
        None if found.is_some() => Some(read(site)?),
        named => named,
    };
    let addresses = ask(
        "Addresses of one or three servers (Enter for local VMs only)",
        addresses,
    )?;
    if application.is_none() && addresses.is_none() {
        return Ok(None);
    }
    let domain = match application {
        Some(_) => ask("Domain for HTTPS (Enter for none)", |text| {
            Ok(text.to_owned())
        })?,
        None => None,
    };
    Ok(Some(Request {
        addresses: addresses.unwrap_or_default(),
        application,
        domain,
        service: None,
    }))
}
