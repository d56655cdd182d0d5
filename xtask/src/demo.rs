//! `cargo xtask demo`: from a bare Debian to a web page that three hosts serve from a mirrored volume.

use std::net::TcpListener;
use std::path::Path;
use std::time::Instant;

use crate::step::{self, Result, program, root, shown};
use crate::{build, debian};

/// The host that is asked.
const HOST: &str = "p-hive0";
/// What shows that root, Docker and swarm are as promised.
const PROOF: &str = "mount | grep ' / '; sudo docker version --format 'Docker Engine {{.Server.Version}} answers'; \
    sudo docker node ls; sudo docker node inspect self --format 'labels of {{.Description.Hostname}}: {{range $k, $v := .Spec.Labels}}{{$k}}={{$v}} {{end}}'";

/// Installs, builds, bakes, boots, deploys.
pub fn run() -> Result {
    debian::install(&[debian::TO_RUN, debian::TO_DEMO])?;
    debian::subordinate_ids()?;
    let since = Instant::now();
    let hive = build::quick_hive()?;
    println!("compiled in {:.0} s", since.elapsed().as_secs_f64());
    let hive = hive.to_string_lossy().into_owned();
    // Not below `target`: its machines run on, and `cargo clean` would leave nothing to stop them with.
    let site = root().join("demo");
    let folder = site.to_string_lossy().into_owned();
    if !site.join("inventory").exists() {
        step::run(&mut program(&hive, &["init", &folder]))?;
    }
    let in_site = |args: &[&str]| {
        let mut command = program(&hive, &["--root-dir", &folder]);
        command.args(args);
        command
    };
    step::run(&mut in_site(&["set", "zabbix", "false"]))?;
    step::run(&mut in_site(&["bake"]))?;
    let stop = shown(&in_site(&["run", "--stop"]));
    println!("\nThe hosts run until they are stopped, whatever comes: {stop}");
    let since = Instant::now();
    step::run(&mut in_site(&["run"]))?;
    step::run(&mut in_site(&["setup-hosts"]))?;
    println!(
        "\nfrom power-on to one swarm: {:.0} s",
        since.elapsed().as_secs_f64()
    );
    step::run(&mut in_site(&["ssh", "-t", HOST, "--", PROOF]))?;
    step::run(&mut in_site(&["all", "-S", "build-images"]))?;
    step::run(&mut in_site(&["volumes"]))?;
    let url = forward_web_port(&site)?;
    let mut fetch = program(
        "curl",
        &["-fsS", "--noproxy", "*", "--max-time", "20", &url],
    );
    let page = step::read(fetch.args(["--retry", "6", "--retry-all-errors"]))?;
    println!("\nThree hosts run. From {}:", root().display());
    println!("  log in    {}", shown(&in_site(&["ssh", "-t", HOST])));
    println!("  look      {}", shown(&in_site(&["status"])));
    println!("  stop      {}", stop);
    println!("  the site  {folder}/inventory/hive.yml");
    println!(
        "\n{}\n\nThis page is served from a mirrored volume at {url}",
        page.trim()
    );
    Ok(())
}

/// Forwards a local port to the swarm's port 80 until the host stops, and returns its URL.
fn forward_web_port(site: &Path) -> Result<String> {
    let listener =
        TcpListener::bind("127.0.0.1:8080").or_else(|_| TcpListener::bind("127.0.0.1:0"));
    let address = listener
        .and_then(|listener| listener.local_addr())
        .map_err(|e| format!("finding a free port: {e}"))?;
    // ssh stays in the background, where it must not hold a pipe of the caller open.
    let path = site.join(".hive/private/forward.log");
    let log =
        std::fs::File::create(&path).map_err(|e| format!("creating {}: {e}", path.display()))?;
    let mut ssh = program("ssh", &["-fN", "-o", "ExitOnForwardFailure=yes", "-F"]);
    ssh.arg(site.join(".hive/private/ssh_config"))
        .args(["-L", &format!("{address}:127.0.0.1:80"), HOST])
        .stdout(std::process::Stdio::null())
        .stderr(log);
    step::run(&mut ssh).map_err(|error| format!("{error}; see {}", path.display()))?;
    Ok(format!("http://{address}/"))
}
