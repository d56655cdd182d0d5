//! Root access to the system that is to be replaced.

use std::io::Write;
use std::process::Stdio;

use anyhow::{anyhow, ensure};
use hive_seeds::admin_key::AdminKey;
use hive_site::{Host, Stage};
use hive_system::Program;

use crate::context_folder::{ContextFolder, make_folder, write};
use crate::error::{CommandError, Result};
use crate::ssh_files;

/// Keeps the password out of files and command lines.
const ASKPASS: &[u8] = b"#!/bin/sh\nprintf '%s\\n' \"$HIVE_ROOT_PASSWORD\"\n";

/// An ssh command that logs in.
pub struct Login(Program);

impl Login {
    /// Tries the admin user with sudo, root with a key, and root with `root_password`.
    pub fn open(context: &ContextFolder, stage: &Stage, host: &Host) -> Result<Self> {
        let directory = context.host(host.short_name());
        make_folder(&directory)?;
        let mut ssh = Program::new("ssh").package("openssh-client").args([
            "-T",
            "-oLogLevel=ERROR",
            "-oConnectTimeout=30",
            "-oServerAliveInterval=20",
        ]);
        let mut admin = vec!["-oBatchMode=yes"];
        if ssh_files::is_custom(context) {
            ssh = ssh.arg("-F").arg(ssh_files::config_file(context));
        } else {
            admin.extend(["-l", &stage.settings.admin]);
            ssh = ssh
                .arg(format!("-oHostName={}", host.private_ip))
                .arg("-oStrictHostKeyChecking=accept-new")
                .arg(format!(
                    "-oUserKnownHostsFile={} ~/.ssh/known_hosts",
                    ssh_files::quoted(&directory.join("previous_known_hosts"))
                ));
        }
        let mut attempts = Vec::new();
        for user in [admin, vec!["-oBatchMode=yes", "-l", "root"]] {
            // Naming a key turns off ssh's default keys, so these are separate attempts.
            let ssh = ssh.clone().args(user);
            attempts
                .extend(AdminKey::find(context)?.map(|key| ssh.clone().arg("-i").arg(key.file)));
            attempts.push(ssh);
        }
        if let Some(password) = &stage.root_password {
            let askpass = directory.join("askpass");
            write(&askpass, 0o700, ASKPASS)?;
            attempts.push(
                ssh.args([
                    "-l",
                    "root",
                    "-oBatchMode=no",
                    "-oPubkeyAuthentication=no",
                    "-oPasswordAuthentication=yes",
                    "-oNumberOfPasswordPrompts=1",
                ])
                .env("SSH_ASKPASS", askpass)
                .env("SSH_ASKPASS_REQUIRE", "force")
                .env("HIVE_ROOT_PASSWORD", password.reveal()),
            );
            // sshd and fail2ban block a client after a few failures. The first attempt verifies the host key.
            attempts[1..].rotate_right(1);
        }
        let mut errors = Vec::new();
        for attempt in attempts {
            let login = Self(attempt.arg(&host.name));
            let Err(error) = login.run(":", &[], &[]).map_err(|error| error.to_string()) else {
                return Ok(login);
            };
            let is_denied = ["Permission denied", "authentication failures", "sudo"]
                .iter()
                .any(|text| error.contains(text));
            errors.push(error);
            if !is_denied {
                break;
            }
        }
        errors.dedup();
        Err(CommandError::from(anyhow!(errors.join("\n")))
            .about(&format!("cannot log in to {} as root or with sudo", host.name))
            .hint(format!("authorize your ssh key or set `root_password`; for another address, port or user, write {}", ssh_files::config_file(context).display())))
    }

    /// Runs a script as root and returns its output. `$SSH_CONNECTION` follows the arguments.
    pub fn run(&self, script: &str, arguments: &[&str], input: &[&[u8]]) -> anyhow::Result<String> {
        let script = format!("export LC_ALL=C PATH=$PATH:/usr/sbin:/sbin\n{script}");
        let shell = Program::new("sh")
            .args(["-euc", &script, "sh"])
            .args(arguments);
        let mut child = self
            .0
            .command()
            .arg(format!(
                "$([ $(id -u) = 0 ] || echo sudo -n) {shell} \"$SSH_CONNECTION\""
            ))
            .stdin(Stdio::piped())
            .stdout(Stdio::piped())
            .stderr(Stdio::piped())
            .spawn()
            .map_err(|error| self.0.start_error(error))?;
        if let Some(mut stdin) = child.stdin.take() {
            // If the pipe breaks, standard error has the cause.
            let _ = input.iter().try_for_each(|part| stdin.write_all(part));
        }
        let output = child.wait_with_output()?;
        ensure!(
            output.status.success(),
            "{} ({})",
            String::from_utf8_lossy(&output.stderr).trim(),
            output.status
        );
        Ok(String::from_utf8_lossy(&output.stdout).into_owned())
    }
}
