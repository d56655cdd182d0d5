//! What each role can do, through the CLI and with plain ssh.

use super::desk::{SSH, Team, assert_has};

/// A viewer, a deployer and an administrator.
const ROLES: [&str; 3] = ["vera", "ci", "alice"];
const VIEWER: usize = 0;
const DEPLOYER: usize = 1;
const ADMIN: usize = 2;

/// Runs each script as each role. It has to succeed from the given role up, and fail with `refusal` below it.
fn try_all(team: &Team, table: &[(usize, &str, &str)]) {
    let mut wrong = Vec::new();
    for (needed, script, refusal) in table {
        for (role, who) in ROLES.into_iter().enumerate() {
            let (status, output) = team.run(who, &script.replace("SSH", SSH));
            if (status == 0) != (role >= *needed) || status != 0 && !output.contains(refusal) {
                wrong.push(format!("{who}: {script}: status {status}: {output}"));
            }
        }
    }
    assert!(wrong.is_empty(), "{}", wrong.join("\n"));
}

pub fn commands(team: &Team) {
    team.ok("alice", "echo 'services: {a: {image: box:1, command: [/bin/busybox, sleep, 1d], stop_grace_period: 1s}}' | hive stack deploy - shop");
    assert_has(
        &team.ok("alice", "hive history -n 1"),
        &["alice  stack deploy", "service shop_a created"],
    );
    let denied = "permission denied";
    try_all(
        team,
        &[
            (VIEWER, "hive status", ""),
            (VIEWER, "hive ps | grep web", ""),
            (VIEWER, "hive logs web | grep serving", ""),
            (
                VIEWER,
                "hive logs --history web 2>&1 | grep 'no log has been collected'",
                "",
            ),
            (
                VIEWER,
                "hive vips; hive volumes; hive backup list; hive operators list",
                "",
            ),
            (VIEWER, "hive history | grep bob", ""),
            (
                ADMIN,
                "hive stack ls | grep shop; hive stack ps shop | grep shop_a; hive stack services shop | grep shop_a",
                denied,
            ),
            (DEPLOYER, "hive deploy web=1", denied),
            (ADMIN, "hive deploy db=1", denied),
            (ADMIN, "hive docker service ls | grep web", denied),
            (ADMIN, "hive exec db -- /bin/busybox true", denied),
            (ADMIN, "hive ssh -t p-hive0 -- true", denied),
            (ADMIN, "hive plan", denied),
        ],
    );
    // Every command that changes something. A new one needs the private keys unless the CLI says otherwise.
    for command in [
        "apply --yes",
        "all",
        "build-infra",
        "setup-hosts",
        "build-images",
        "build-volumes",
        "build-networks",
        "deploy-services",
        "initialize-services",
        "upgrade",
        "reboot -l p-hive1",
        "retire p-hive1",
        "keys rotate all",
        "operators sync",
        "secret set x",
        "secret rm x",
        "seed p-hive0",
        "rollback web",
        "rebalance",
        "stack rm x",
        "stack deploy x",
        "images ls",
        "images gc",
        "backup run",
        "backup secret",
        "alerts test",
        "addons ls",
        "volumes move x --from p-hive0",
        "support",
        "doctor",
        "recover p-hive0",
        "rejoin p-hive0",
        "cp db:/tag .",
        "proxy",
    ] {
        for who in &ROLES[..ADMIN] {
            team.fails(who, &format!("hive {command}"), denied);
        }
    }
    // The hosts decide, whatever the operator's copy of the inventory says.
    let promoted = "trap 'git checkout -q inventory' EXIT; sed -i -E 's/role: (viewer|deployer).*}/role: ROLE}/' inventory/hive.yml;";
    team.fails(
        "vera",
        &format!(
            "{} hive deploy web=2",
            promoted.replace("ROLE", "deployer, services: web")
        ),
        denied,
    );
    team.fails(
        "ci",
        &format!("{} hive docker ps", promoted.replace("ROLE", "admin")),
        "",
    );
    assert_eq!(team.image("web"), "box:1");
    team.ok("alice", "hive stack rm shop --yes");
}

pub fn shells_and_forwarding(team: &Team) {
    let (denied, prohibited) = ("permission denied", "administratively prohibited");
    let forward = |option: &str, client: &str| {
        format!(
            "rm -f ~/s; SSH -fN -M -S ~/master -E ~/log {option} p-hive0
             trap 'SSH -S ~/master -O exit p-hive0; cat ~/log; rm ~/log' EXIT; {client}"
        )
    };
    let banner = "sleep 1 | busybox nc 127.0.0.1 2222 | grep -i openssh";
    let request =
        |json: &str| format!("echo '{json}' | SSH p-hive2 sudo -n hived repository request");
    try_all(
        team,
        &[
            (VIEWER, "hive status; SSH p-hive0 hived status", ""),
            (ADMIN, "echo true | SSH -T p-hive0", denied),
            (ADMIN, "SSH p-hive0 true", denied),
            (ADMIN, "SSH p-hive0 'hived status; true'", denied),
            (ADMIN, "SSH p-hive0 hived access supported", denied),
            (ADMIN, "SSH p-hive0 sudo -n hived layer list", denied),
            (ADMIN, "SSH p-hive0 docker ps", denied),
            (ADMIN, &request("\"capabilities\""), ""),
            (ADMIN, &request("{\"zabbix_agent\": false}"), denied),
            (
                ADMIN,
                "SSH -tt p-hive0 hived status",
                "PTY allocation request failed",
            ),
            (
                ADMIN,
                "echo ls | sftp -F .hive/private/ssh_config -b - p-hive0",
                "Connection closed",
            ),
            (ADMIN, "echo | SSH -W 127.0.0.1:22 p-hive0", prohibited),
            (ADMIN, &forward("-L 2222:127.0.0.1:22", banner), prohibited),
            (
                ADMIN,
                &forward(
                    "-D 2222",
                    "(printf '\\004\\001\\000\\026\\177\\000\\000\\001\\000'; sleep 1) | busybox nc 127.0.0.1 2222 | grep -ai openssh",
                ),
                prohibited,
            ),
            (
                ADMIN,
                &forward(
                    "-L ~/s:/run/docker.sock",
                    "docker -H unix://$HOME/s version",
                ),
                "open failed",
            ),
            (
                ADMIN,
                "SSH -o ExitOnForwardFailure=yes -R 2222:127.0.0.1:22 p-hive0 hived status",
                "forwarding failed",
            ),
            (
                ADMIN,
                "SSH -o ExitOnForwardFailure=yes -R /run/back:$HOME/s p-hive0 hived status",
                "forwarding failed",
            ),
        ],
    );
    let agent = |who| {
        let script = format!("ssh-agent {SSH} -A p-hive0 hived status --follow");
        let watch = "for i in 1 2 3 4 5 6; do sleep 0.5; ! grep -qa SSH_AUTH_SOCK /proc/[0-9]*/environ || exit 0; done; exit 1";
        let mut session = team
            .command(who, &format!("sleep 3 | {script}"))
            .spawn()
            .unwrap();
        let is_forwarded = team.stage.output(0, watch).status.success();
        session.wait().unwrap();
        is_forwarded
    };
    assert_eq!(ROLES.map(agent), [false, false, true]);
}

pub fn nothing_secret_is_shown(team: &Team) {
    let request = |line: &str| {
        team.ok("vera", &format!(
        "mkfifo ~/in; exec 3<>~/in; rm ~/in; printf '{line} HTTP/1.1\\r\\n\\r\\n' >&3; {SSH} p-hive0 hived access docker <&3"
    ))
    };
    for path in ["/services", "/services/web", "/tasks"] {
        let response = request(&format!("GET {path}"));
        assert!(
            response.contains("PASSWORD=") && !response.contains("s3cret"),
            "{response}"
        );
    }
    for line in [
        "GET /swarm",
        "GET /secrets",
        "GET /configs",
        "GET /containers/json",
        "DELETE /services/db",
        "POST /containers/create",
    ] {
        assert_has(&request(line), &["HTTP/1.0 403"]);
    }
    // The conversion's rotation has created it.
    team.stage.sh(0, "docker config inspect hive.volume-secret");
    assert!(request("GET /configs?hive.volume.").ends_with("[]"));
    let page = team.ok("vera", "hive ui >~/ui 2>&1 & trap \"kill $!\" EXIT
        for i in $(seq 100); do sleep 0.2; url=$(grep -om1 'http://[^ ]*' ~/ui) && break; done
        for i in $(seq 100); do sleep 0.2; curl -sS ${url}api/snapshot | grep PASSWORD && break; done");
    assert!(
        page.contains("PASSWORD") && !page.contains("s3cret"),
        "{page}"
    );
}

pub fn releases(team: &Team) {
    let rest = || {
        team.inspect("web", "{{json .Spec}}")
            .replace(&team.image("web"), "")
    };
    let before = rest();
    team.ok("ci", "hive deploy web=2");
    assert_eq!((team.image("web"), rest()), ("box:2".into(), before));
    team.fails("ci", "hive deploy web=broken", "rolled back");
    team.ok("ci", "hive deploy web=2");
    team.fails("ci", "hive deploy web=3 db=3", "but not db");
    team.fails("alice", "hive deploy web=3 gone=3", "no service `gone`");
    assert_eq!(team.run("ci", "hive deploy web=other/image:1").0, 2);
    assert_eq!([team.image("web"), team.image("db")], ["box:2", "box:1"]);

    team.fails("ci", "trap 'git checkout -q inventory' EXIT; sed -i 's/tag: .web./tag: [wbe]/' inventory/hive.yml; hive check", "`wbe`, which is not a service");
    assert_has(&team.ok("alice", "hive deploy db=2"), &["keep_running_tag"]);
    team.fails("alice", "hive apply --yes", "db: this REVERTS a release");
    team.ok("alice", "sed -i 's/ROUND: first/ROUND: s3cret/' inventory/services.yml; share; hive apply --yes --allow-revert; hive plan");
    assert_eq!([team.image("web"), team.image("db")], ["box:2", "box:1"]);
    let history = team.ok("vera", "hive history");
    assert_has(
        &history,
        &[
            "ci  deploy",
            "failed",
            "service web updated: image box:2",
            "environment.ROUND",
        ],
    );
    assert!(!history.contains("s3cret"), "{history}");
}

pub fn output_cannot_control_the_terminal(team: &Team) {
    let write = r#"/bin/busybox sh -c "printf '\033[2Jforged\n' $TARGET""#;
    team.ok(
        "alice",
        &format!("TARGET='>/proc/1/fd/1'; hive exec web -- {write}"),
    );
    for (who, command) in [
        ("vera", "hive logs web".to_owned()),
        ("alice", format!("hive job run db -- {write}")),
    ] {
        std::fs::write(team.stage.path("command"), command).unwrap();
        assert_has(&team.ok(who, "sh ../../command"), &["\x1b[2Jforged"]);
        let shown = team.ok(who, "script -qec 'sh ../../command' /dev/null");
        assert!(
            shown.contains("\\x1b[2Jforged") && !shown.contains("\x1b[2J"),
            "{shown:?}"
        );
    }
}
