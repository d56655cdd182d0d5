//! Every kind of rotation, on one running stage.

use std::fs;
use std::io::{BufRead as _, BufReader};
use std::process::{Command, Stdio};

use hive_inventory::seed::{Identity, Seed, SignedSeed};
use hive_testkit::{missing, skip};
use serde_json::{Value, json};

use crate::stage::Stage;
use crate::team::desk::{Team, assert_has};

const ALL_PORTS: &str = "2376 2378 10053";
const REGISTRY: &str = "p-hive2.test:5000";
const TOKENS: &str = "docker swarm join-token -q worker; docker swarm join-token -q manager";

#[test]
#[ignore = "suite keys"]
fn old_keys_are_refused_and_new_ones_work() {
    let programs = [
        "dockerd",
        "docker",
        "docker-registry",
        "rsyslogd",
        "sshd",
        "curl",
        "openssl",
        "busybox",
    ];
    if let Some(reason) = missing(&programs) {
        return skip(reason);
    }
    let stage = Stage::start();
    stage.sh(
        0,
        "install -D /dev/null /etc/systemd/system/docker.service.d/40-api.conf",
    );
    outdated_checkout(&stage);
    least_privilege(&stage);
    host_keys(&stage);
    interrupted_at_each_step(&stage);
    with_a_host_off(&stage);
    lost_seed_key(&stage);
    ca_with_dependents(&stage);
    drbd_secret(&stage);
    replaced_and_removed_hosts(&stage);
}

#[test]
#[ignore = "suite keys"]
fn the_keys_on_install_media_stop_working_once_the_hosts_are_set_up() {
    let Some(team) = Team::without_services("number_of_managers: 1") else {
        return;
    };
    let stage = &team.stage;
    let identity = |text: &str| Seed::from_json(text).unwrap().identity.unwrap();
    let accepts = |identity: &Identity| {
        fs::write(stage.path("try.crt"), &identity.certificate).unwrap();
        fs::write(stage.path("try.key"), &identity.key).unwrap();
        stage.wait_until(0, "test -n \"$(ss -Hltn sport = 2378)\"");
        let request = "curl -sk -m 30 --cert try.crt --key try.key https://p-hive0.test:2378/_ping";
        stage.output(1, request).status.success()
    };
    let installed = fs::read_to_string(stage.path("p-hive1/media.json")).unwrap();
    assert!(!accepts(&identity(&installed)));
    team.ok("alice", "hive apply --yes; hive plan");

    // New media have the current keys, until the next run. That also completes an interrupted rotation.
    let signed = team.ok("alice", "hive seed p-hive1 --stdout");
    let media = identity(&serde_json::from_str::<SignedSeed>(&signed).unwrap().seed);
    assert!(accepts(&media));
    const PLANNED: &str = "replace the keys of p-hive1, so that";
    assert_has(&team.run("alice", "hive plan").1, &[PLANNED]);
    let mut interrupted = team.start_until("alice", "exec hive setup-hosts", "using the new key");
    interrupted.kill().unwrap();
    interrupted.wait().unwrap();
    assert_has(&team.ok("alice", "hive apply --yes"), &[PLANNED]);
    assert!(!accepts(&media));
    let again = team.ok("alice", "hive plan; hive keys list; hive setup-hosts");
    assert!(
        !again.contains("revoking") && !again.contains("unfinished"),
        "{again}"
    );
}

/// Saves a host's certificate and key as `name.crt` and `name.key`, the way an older image writes them.
fn save_identity(stage: &Stage, host: &str, name: &str) -> String {
    let text = stage.hive(&format!("seed {host} --stdout"));
    let signed: SignedSeed = serde_json::from_str(&text).unwrap();
    let identity = Seed::from_json(&signed.seed).unwrap().identity.unwrap();
    fs::write(stage.path(&format!("{name}.crt")), identity.certificate).unwrap();
    fs::write(stage.path(&format!("{name}.key")), identity.key).unwrap();
    text
}

/// The ports of p-hive0 that serve a client with this identity.
fn accepted(stage: &Stage, from: usize, name: &str) -> String {
    stage.wait_until(
        0,
        "test $(ss -Hltn '( sport = 2376 or sport = 2378 or sport = 10053 )' | wc -l) = 3",
    );
    stage.sh(from, &format!(
        "for port in {ALL_PORTS}; do
            ! curl -sk -m 30 -o /dev/null --cert {name}.crt --key {name}.key https://p-hive0.test:$port/_ping || echo $port
        done | xargs"
    ))
}

fn assert_peers_connect(stage: &Stage) {
    for host in 0..3 {
        stage.wait_until(
            host,
            "hived repository check-peers p-hive0.test p-hive1.test p-hive2.test",
        );
    }
}

fn accepts_seed(stage: &Stage, text: &str) -> bool {
    fs::write(
        stage.path("request"),
        format!("{}\n", json!({"ConfirmSeed": text})),
    )
    .unwrap();
    !stage
        .sh(2, "hived upgrade serve <request")
        .contains("signature")
}

/// Whether ssh logs in with a file of the saved stage directory in place of the current one.
fn logs_in_with_old(stage: &Stage, host: &str, file: &str) -> bool {
    let config = stage
        .read("ssh_config")
        .replace(&format!(".hive/private/{file}"), &format!("saved/{file}"));
    fs::write(stage.path("config"), config).unwrap();
    let mut ssh = Command::new("ssh");
    ssh.arg("-F")
        .arg(stage.path("config"))
        .args(["-o", "BatchMode=yes", host, "true"]);
    ssh.output().unwrap().status.success()
}

fn save_directory(stage: &Stage) {
    stage.sh(0, "rm -rf saved; cp -a .hive/private saved");
}

fn outdated_checkout(stage: &Stage) {
    let edit = |script: &str| stage.sh(0, &format!("sed -i '{script}' inventory/hive.yml"));
    let refused = |cause: &str| {
        let error = stage.refused("setup-hosts");
        assert!(error.contains(cause), "{error}");
    };
    stage.hive("setup-hosts");
    edit("s/number_of_hosts: 3/number_of_hosts: 2/");
    refused("would move to p-hive1");
    edit("s/number_of_hosts: 2/&, repository_host: p-hive1/");
    refused("lacks p-hive2.test, which is still running");
    edit("s/number_of_hosts: 2, repository_host: p-hive1/number_of_hosts: 3/");

    // Another checkout renews a certificate.
    save_directory(stage);
    stage.sh(0, "rm .hive/private/hosts/p-hive1/certificate.pem");
    stage.hive("setup-hosts");
    stage.sh(0, "cp -a saved/hosts .hive/private/");
    refused("this one would revert it (certificate)");
    stage.hive("setup-hosts --overwrite-seeds");
    stage.hive("setup-hosts -C");
}

fn least_privilege(stage: &Stage) {
    save_identity(stage, "p-hive2", "host");
    assert_eq!(accepted(stage, 2, "host"), ALL_PORTS);
    assert_eq!(accepted(stage, 1, "host"), "2376", "from another address");
    stage.wait_until(2, "test $(ss -4Hltun sport = :10514 | wc -l) = 2");
    stage.sh(2, "cd /run/credentials/hive-registry.service; cp certificate.pem $OLDPWD/server.crt; cp key.pem $OLDPWD/server.key
        cmp key.pem /run/hive-logs/server-key.pem");
    assert_eq!(accepted(stage, 2, "server"), "");
    let users = stage.sh(2, "ps -o uid= -C rsyslogd,docker-registry");
    assert!(
        users.lines().count() == 2 && users.lines().all(|uid| uid.trim() != "0"),
        "{users}"
    );

    stage.sh(
        0,
        &format!(
            "docker login -u hive --password-stdin {REGISTRY} <.hive/private/registry_password
        mkdir -p /run/image/bin; cp $(command -v busybox) /run/image/bin
        tar -C /run/image -c . | docker import - {REGISTRY}/box; docker push {REGISTRY}/box"
        ),
    );
    assert!(stage.hive("images ls").contains("box"));
    let service = json!({
        "image": format!("{REGISTRY}/box"), "command": "busybox sleep 1d", "networks": ["host"], "stop_signal": "SIGKILL",
        "deploy": {"placement": {"constraints": ["node.hostname==p-hive1"]}},
    });
    let stack = json!({"services": {"app": service}, "networks": {"host": {"external": true}}});
    fs::write(stage.path("compose.yml"), stack.to_string()).unwrap();
    stage.hive("stack deploy --with-registry-auth -c compose.yml demo");
    // The login that the worker got with the task.
    let login = stage.sh(1, "grep -aoE 'eyJ[A-Za-z0-9_=+/-]+' p-hive1/var/lib/docker/swarm/worker/tasks.db | head -n 1 | base64 -d || true");
    let login = serde_json::Deserializer::from_str(&login)
        .into_iter::<Value>()
        .next()
        .unwrap()
        .unwrap();
    let output = stage.output(1, &format!(
        "docker login -u {} -p {} {REGISTRY}; docker pull {REGISTRY}/box; echo pulled; docker push {REGISTRY}/box
         docker tag {REGISTRY}/box {REGISTRY}/other; docker push {REGISTRY}/other",
        login["username"], login["password"],
    ));
    let text = String::from_utf8([output.stdout, output.stderr].concat()).unwrap();
    assert!(
        text.contains("pulled") && text.contains("may only pull"),
        "{text}"
    );
}

fn host_keys(stage: &Stage) {
    save_directory(stage);
    let tokens = stage.sh(0, TOKENS);
    save_identity(stage, "p-hive2", "old");
    stage.hive("keys rotate p-hive2");
    save_identity(stage, "p-hive2", "new");
    assert_eq!(accepted(stage, 2, "old"), "");
    assert_eq!(accepted(stage, 2, "new"), ALL_PORTS);
    assert!(
        !logs_in_with_old(stage, "p-hive2", "known_hosts")
            && logs_in_with_old(stage, "p-hive1", "known_hosts")
    );
    let old_key = stage.sh(
        0,
        "cut -d' ' -f2 saved/hosts/p-hive2/ssh_host_ed25519_key.pub",
    );
    assert!(!stage.read("known_hosts").contains(&old_key));
    assert!(
        stage
            .sh(0, TOKENS)
            .lines()
            .all(|token| !tokens.contains(token))
    );

    let revision = stage.path(".hive/private/key_revision");
    fs::remove_file(&revision).unwrap();
    assert!(
        stage
            .refused("setup-hosts")
            .contains("write 1 to its file key_revision")
    );
    fs::write(revision, "1\n").unwrap();
    stage.hive("setup-hosts");
}

fn interrupted_at_each_step(stage: &Stage) {
    save_directory(stage);
    let old_seed = save_identity(stage, "p-hive2", "old");
    assert!(accepts_seed(stage, &old_seed));
    let rotate = "keys rotate ca seed admin p-hive1";
    for step in [
        "accepting both keys",
        "using the new key",
        "dropping the old key",
    ] {
        let mut run = stage
            .command(rotate)
            .stderr(Stdio::piped())
            .spawn()
            .unwrap();
        let lines = BufReader::new(run.stderr.as_mut().unwrap())
            .lines()
            .map_while(Result::ok);
        let mut lines = lines
            .inspect(|line| println!("{line}"))
            .skip_while(|line| !line.ends_with(step));
        let has_begun = lines.any(|line| line.starts_with("p-hive1.test: delivering"));
        run.kill().unwrap();
        run.wait().unwrap();
        assert!(has_begun, "{step}");
        assert_peers_connect(stage);
        assert!(stage.hive("keys list").contains("rotation unfinished"));
        stage.hive("ssh -t p-hive1 -- true");
    }
    stage.hive(rotate);
    assert!(!stage.hive("keys list").contains("unfinished"));
    let new_seed = save_identity(stage, "p-hive2", "new");
    assert_eq!(accepted(stage, 2, "old"), "");
    assert_eq!(accepted(stage, 2, "new"), ALL_PORTS);
    assert!(!accepts_seed(stage, &old_seed) && accepts_seed(stage, &new_seed));
    assert!(!logs_in_with_old(stage, "p-hive0", "id_ed25519"));
    assert_peers_connect(stage);
    stage.hive("setup-hosts");
    stage.sh(0, &format!("docker pull {REGISTRY}/box"));
}

fn with_a_host_off(stage: &Stage) {
    save_directory(stage);
    let old_seed = save_identity(stage, "p-hive2", "old");
    let rotate = "keys rotate ca seed admin";
    let mut run = stage
        .command(rotate)
        .stderr(Stdio::piped())
        .spawn()
        .unwrap();
    let mut lines = BufReader::new(run.stderr.as_mut().unwrap())
        .lines()
        .map_while(Result::ok);
    assert!(lines.any(|line| line.contains("delivering")));
    run.kill().unwrap();
    run.wait().unwrap();
    stage.set_reachable("p-hive2", false);
    assert!(stage.refused(rotate).contains("add `--without p-hive2`"));
    stage.sh(0, "for file in ca/cacert.pem seed-key.pub id_ed25519; do cmp saved/$file .hive/private/$file; done");
    stage.hive(&format!("{rotate} --without p-hive2"));
    stage.set_reachable("p-hive2", true);
    assert_eq!(accepted(stage, 2, "old"), "");
    stage.hive("setup-hosts");
    assert_peers_connect(stage);
    assert!(!accepts_seed(stage, &old_seed) && !logs_in_with_old(stage, "p-hive2", "id_ed25519"));
    assert!(!stage.read("ssh_config").contains("old_admin_key"));
}

fn lost_seed_key(stage: &Stage) {
    let old_seed = save_identity(stage, "p-hive2", "old");
    stage.sh(0, "rm .hive/private/seed-key.*");
    assert!(
        stage
            .refused("keys rotate admin")
            .contains("run `hive keys rotate seed`")
    );
    stage.hive("keys rotate seed");
    assert!(
        !accepts_seed(stage, &old_seed)
            && accepts_seed(stage, &save_identity(stage, "p-hive2", "new"))
    );
}

/// A container's certificate, and a container that logs over TLS, keep working until they are renewed.
fn ca_with_dependents(stage: &Stage) {
    let script = concat!(
        env!("CARGO_MANIFEST_DIR"),
        "/../crates/operator/roles/ansible/roles/hive-certificate/files/issue.sh"
    );
    fs::copy(script, stage.path("issue.sh")).unwrap();
    let issue = "sh issue.sh .hive/private/ca app /O=test 30; cd .hive/private/ca
        cp app-key.pem ../../../app.key; cp app-server-cert.pem ../../../app.crt; cp cacert.pem ../../../app.ca";
    let docker = "docker -H p-hive0.test:2376 --tlsverify --tlscacert app.ca --tlscert app.crt --tlskey app.key ps";
    stage.sh(1, issue);
    stage.sh(0, &format!(
        "docker service create -q --name logger --network host --stop-signal KILL --constraint node.role==manager --no-resolve-image \
            --log-driver syslog --log-opt tag=logger --log-opt syslog-facility=local0 --log-opt syslog-address=tcp+tls://p-hive2.test:10514 \
            --log-opt syslog-tls-ca-cert=/etc/hive/tls/authority.pem --log-opt syslog-tls-cert=/etc/hive/tls/certificate.pem \
            --log-opt syslog-tls-key=/etc/hive/tls/key.pem {REGISTRY}/box busybox sh -c 'while busybox sleep 0.5; do echo line; done'"
    ));
    let logs_arrive = || {
        let count = stage.sh(2, "cat /var/log/services/logger.log | wc -l");
        stage.wait_until(
            2,
            &format!("test $(cat /var/log/services/logger.log | wc -l) -gt {count}"),
        );
    };
    let message = stage.refused("keys rotate ca");
    assert!(
        message.contains("SERVICE`: logger") && message.contains("hive keys rotate ca --finish"),
        "{message}"
    );
    stage.wait_until(1, docker);
    logs_arrive();
    stage.sh(1, "cp app.crt old.crt; cp app.key old.key");
    stage.sh(1, issue);
    stage.sh(
        0,
        "docker service update -q --force --no-resolve-image logger",
    );
    stage.hive("keys rotate ca --finish");
    assert_eq!(
        [accepted(stage, 1, "old"), accepted(stage, 1, "app")],
        ["", "2376"]
    );
    stage.sh(1, docker);
    logs_arrive();
}

fn drbd_secret(stage: &Stage) {
    let read = "docker config inspect -f '{{printf \"%s\" .Spec.Data}}' hive.volume-secret";
    stage.sh(0, "printf old | docker config create hive.volume-secret -");
    // A host that has yet to take the secret over keeps the command from finishing.
    stage.sh(
        1,
        "mkdir -p /etc/drbd.d; echo 'shared-secret \"old\"' >/etc/drbd.d/v.res",
    );
    let mut run = stage.command("keys rotate drbd").spawn().unwrap();
    stage.wait_until(0, &format!("test $({read} | wc -c) = 41"));
    std::thread::sleep(std::time::Duration::from_secs(3));
    assert!(run.try_wait().unwrap().is_none());
    run.kill().unwrap();
    run.wait().unwrap();
    let secret = stage.sh(0, read);
    stage.sh(
        1,
        &format!("echo 'shared-secret \"{secret}\"' >/etc/drbd.d/v.res"),
    );
    stage.hive("keys rotate drbd");
    assert_eq!(stage.sh(0, read), secret);
    assert!(!stage.hive("keys list").contains("unfinished"));
}

fn replaced_and_removed_hosts(stage: &Stage) {
    save_identity(stage, "p-hive2", "old");
    stage.sh(2, "echo another >/etc/machine-id");
    stage.hive("setup-hosts");
    save_identity(stage, "p-hive2", "new");
    assert_eq!(
        [accepted(stage, 2, "old"), accepted(stage, 2, "new")],
        ["", ALL_PORTS]
    );

    let tokens = stage.sh(0, TOKENS);
    stage.sh(0, "docker service rm logger; sed -i 's/number_of_hosts: 3/number_of_hosts: 2, repository_host: p-hive1/' inventory/hive.yml");
    stage.sh(2, "systemctl stop hived");
    stage.sh(0, "docker node rm --force p-hive2");
    stage.hive("setup-hosts");
    assert_eq!(accepted(stage, 2, "new"), "");
    assert!(
        stage
            .sh(0, TOKENS)
            .lines()
            .all(|token| !tokens.contains(token))
    );
}
