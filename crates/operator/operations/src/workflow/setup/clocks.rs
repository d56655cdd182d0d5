//! Gives this computer's time to new hosts that reach no time server.

use std::io::{self, BufRead as _, BufReader, Write as _};
use std::time::UNIX_EPOCH;

use hive_system::Program;
use hive_upgrade::client::in_parallel;

use crate::site::phase_context::Context;
use crate::{output, remote, repository, ssh_files};

/// The exit status of an older `hived`, which does not know the command.
const UNSUPPORTED: i32 = 2;

pub(super) fn set(context: &Context<'_>) {
    if context.options.check || !context.stage.options.may_be_physical {
        return;
    }
    let config = ssh_files::config_file(&context.private);
    let hosts = context
        .stage
        .hosts()
        .iter()
        .filter(|host| repository::is_selected(context, host));
    in_parallel(hosts, |host| {
        let program = remote::on_host(&config, &host.name, 30, &["sudo", "-n", "hived", "clock"]);
        let warnings = send_time(&program).unwrap_or_else(|error| {
            vec![format!(
                "its clock was not checked: {error}; run `hive setup-hosts` again"
            )]
        });
        warnings
            .iter()
            .for_each(|warning| output::warn(&format!("{}: {warning}", host.short_name())));
    });
}

/// Returns the host's warnings.
fn send_time(program: &Program) -> io::Result<Vec<String>> {
    let (mut child, mut warnings) = (remote::kept(program).spawn()?, Vec::new());
    for line in child
        .stdout
        .take()
        .into_iter()
        .flat_map(|stdout| BufReader::new(stdout).lines())
    {
        match child.stdin.take() {
            Some(mut stdin) => writeln!(
                stdin,
                "{}",
                UNIX_EPOCH.elapsed().unwrap_or_default().as_secs()
            )?,
            None => warnings.push(line?),
        }
    }
    let output = child.wait_with_output()?;
    match output.status.code() {
        Some(0 | UNSUPPORTED) => Ok(warnings),
        _ => Err(io::Error::other(
            String::from_utf8_lossy(&output.stderr).trim(),
        )),
    }
}
