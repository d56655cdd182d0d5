//! Runs Caddy in the containers of the HTTPS proxy and its issuer; see `docs/design/https-proxy.md`.
//!
//! | Module | Job |
//! |---|---|
//! | `proxy` | Serves clients on every node, with a copy of the certificates |
//! | `issuer` | Gets the certificates, and decides when to query the CA again |
//! | `archive` | What the issuer offers to the proxies |
//! | `caddy`, `caddyfile` | Caddy's process, and what hive's comments in its configuration say |
//! | `files`, `network`, `signal` | The container's files, lookups and requests, and SIGTERM |

mod archive;
mod caddy;
mod caddyfile;
mod error;
mod files;
mod issuer;
mod network;
mod proxy;
mod signal;

use std::net::Ipv4Addr;
use std::process::ExitCode;
use std::time::Duration;

use caddy::Caddy;
use error::{Error, Result};
use files::Files;

const USAGE: &str = "\
usage: hive-proxy proxy|issuer COMMAND, with the configuration in $CADDYFILE

run        start Caddy and supervise it
check      fail unless Caddy responds
parse      fail with Caddy's error unless it can read the configuration
validate   fail with Caddy's error unless it starts; for a container of its own
compare    exit with status 3 if the running configuration is another one
load       replace the running configuration, unless it is the same
status     print the names, their certificates and the CA's errors
retry      request missing and overdue certificates again (issuer only)
";
const HEALTH_PORT: u16 = 2020;
/// Longer than Docker's timeout for the check, which therefore decides.
const HEALTH_TIMEOUT: Duration = Duration::from_secs(60);

/// Runs a command line, without the program's name.
pub fn run(arguments: &[&str]) -> ExitCode {
    let files = &Files::in_container();
    let text = &std::env::var("CADDYFILE").unwrap_or_default();
    let result = match arguments {
        ["proxy", "run"] => proxy::run(files, text),
        ["proxy", "load"] => proxy::load(files, text),
        ["proxy", "status"] => proxy::status(files).map(|status| print!("{status}")),
        ["proxy", "validate"] => {
            caddy::write(files, text).and_then(|()| Caddy::validate(files, caddy::CADDYFILE))
        }
        ["issuer", "run"] => issuer::run(files, text),
        ["issuer", "load"] => issuer::load(files, text),
        ["issuer", "status"] => {
            print!("{}", issuer::status(files));
            Ok(())
        }
        ["issuer", "validate"] => issuer::validate(files, text),
        ["issuer", "retry"] => issuer::retry(files),
        ["proxy" | "issuer", "check"] => check(files),
        ["proxy" | "issuer", "parse"] => caddy::adapt(files, text).map(drop),
        ["proxy" | "issuer", "compare"] if files.is_loaded(text) => Ok(()),
        ["proxy" | "issuer", "compare"] => return ExitCode::from(3),
        _ => {
            eprint!("{USAGE}");
            return ExitCode::from(2);
        }
    };
    match result {
        Ok(()) => ExitCode::SUCCESS,
        Err(error) => {
            eprintln!("{error}");
            ExitCode::FAILURE
        }
    }
}

fn check(files: &Files) -> Result<()> {
    files.loaded().ok_or(Error::NotStarted)?;
    let address = (Ipv4Addr::LOCALHOST, HEALTH_PORT).into();
    network::get(address, "127.0.0.1", "/health", HEALTH_TIMEOUT)
        .map(drop)
        .map_err(Error::io("querying Caddy"))
}
