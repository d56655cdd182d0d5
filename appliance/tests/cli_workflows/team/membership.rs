//! Converting the stage, joining and leaving.

use std::fs;
use std::io::Read as _;

use hive_testkit::wait;

use super::desk::{SSH, Team, assert_has};
use crate::stage::TREE;

const CLONE: &str = "git clone -q ../../origin .";
const SYNC: &str = "hive operators sync";

pub fn conversion(team: &Team) {
    for (name, role) in [
        ("alice", "admin"),
        ("bob", "admin"),
        ("rita", "admin"),
        ("eddie", "admin"),
        ("ci", "deployer, services: [web]"),
        ("vera", "viewer"),
    ] {
        team.add(name, role);
    }
    let (status, plan) = team.run("alice", "hive plan");
    assert!(status == 100 && plan.contains("admin keys"), "{plan}");
    assert_has(&plan, &["+ create operator ci", "as deployer of web"]);
    assert!(!team.site("alice").join("operators").exists());
    assert_has(
        &team.ok("alice", SYNC),
        &["operators/private.json was updated"],
    );
    // The new key of the secrets gives them new names in the swarm.
    team.ok("alice", "share; hive apply --yes");
    assert_eq!(team.ok("alice", &format!("{SYNC}; git status --short")), "");
    for who in ["bob", "ci", "vera", "rita", "eddie", "stranger"] {
        team.ok(who, CLONE);
    }
}

pub fn a_second_administrator_applies(team: &Team) {
    team.fails("bob", "SSH_ASKPASS=echo hive plan", "wrong passphrase");
    team.fails("bob", "unset SSH_ASKPASS; hive plan", "no terminal");
    let version = || team.inspect("web", "{{json .Spec}}");
    let before = version();
    team.ok("bob", "hive apply --yes");
    // The passphrase is needed only when the committed keys change.
    assert_eq!(
        team.ok(
            "bob",
            "unset SSH_ASKPASS; hive plan >/dev/null; git status --short"
        ),
        ""
    );
    assert_eq!(version(), before);

    // Without the record of ports, a service that sorts first would take the port of `web`.
    team.ok("bob", "echo '  api: {image: box:1, command: [/bin/busybox, sleep, 1d], ports: [{target_port: 80, protocol: tcp, mode: host}]}' >>inventory/services.yml
        hive unset published_port_map; hive inventory >/dev/null; hive apply --yes; share");
    assert_eq!(version(), before);
    assert_eq!(
        team.inspect(
            "api",
            "{{(index .Spec.EndpointSpec.Ports 0).PublishedPort}}"
        ),
        "61002"
    );
    team.ok("alice", "git pull -q; hive plan");
    assert_has(
        &team.ok("alice", "hive history"),
        &["bob  apply", "service api created", "alice  operators sync"],
    );
}

pub fn kinds_of_key(team: &Team) {
    team.ok(
        "rita",
        "hive keys list; cmp .hive/private/secrets.key ../../alice/site/.hive/private/secrets.key",
    );
    // Neither an ECDSA key nor an agent can decrypt, but both log in.
    team.fails("eddie", "hive status", "ssh-add");
    let agent = "ssh-agent sh -ec 'SSH_ASKPASS_REQUIRE=force ssh-add -q ~/.ssh/key; mv ~/.ssh/key ~/away; trap \"mv ~/away ~/.ssh/key\" EXIT;";
    team.ok(
        "eddie",
        &format!("{agent} hive status; hive docker node ls; hive ssh -t p-hive2 -- true'"),
    );
    team.fails(
        "eddie",
        &format!("{agent} hive apply --yes'"),
        "cannot decrypt",
    );
    for command in [
        "status",
        "apply --yes",
        "seed p-hive0",
        "secret set other",
        "operators sync",
    ] {
        team.fails(
            "stranger",
            &format!("hive {command}"),
            "none of your ssh keys",
        );
    }
    team.fails("stranger", "trap 'git checkout -q .' EXIT; rm -rf .hive secrets; sed -i '/operators:/,$d' inventory/hive.yml; hive seed p-hive0", "has its keys in");
    team.ok("stranger", "test -z \"$(git status --short)\"; test ! -e .hive/private/secrets.key; ! grep -r 'PRIVATE KEY' .");
    team.ok("stranger", "HIVE_IDENTITY=../../vera/.ssh/key hive ps");
}

pub fn removal_reaches_hosts_that_return(team: &Team) {
    // A connection that is already open, and a session in it.
    team.ok(
        "vera",
        &format!("{SSH} -fNM -S ~/control -o ControlPersist=120 p-hive0 >/dev/null 2>&1"),
    );
    let mut logs = team
        .command("vera", "exec hive logs -f web")
        .spawn()
        .unwrap();
    for host in ["p-hive1", "p-hive2"] {
        team.stage.set_reachable(host, false);
    }
    team.ok("alice", "git pull -q; sed -i /vera:/d inventory/hive.yml");
    assert_has(
        &team.run("alice", "hive plan").1,
        &["- remove operator vera"],
    );
    assert_has(
        &team.ok("alice", &format!("{SYNC}; share")),
        &["p-hive1.test was not updated"],
    );
    assert!(!team.logs_in("vera", 0));
    team.fails(
        "vera",
        &format!("{SSH} -S ~/control p-hive0 hived status"),
        "was removed",
    );
    team.ok("vera", &format!("{SSH} -S ~/control -O exit p-hive0"));
    wait("the open session to end", || logs.try_wait().unwrap());
    for host in 1..3 {
        team.stage.set_reachable(&format!("p-hive{host}"), true);
        team.stage
            .wait_until(host, "! grep -q vera /etc/ssh/authorized_keys.d/admin");
        assert!(team.logs_in("ci", host) && !team.logs_in("vera", host));
    }
    // A session also ends if only its key is replaced.
    let mut logs = team.command("ci", "exec hive logs -f web").spawn().unwrap();
    logs.stdout.as_mut().unwrap().read_exact(&mut [0]).unwrap();
    team.ok(
        "ci",
        "rm ~/.ssh/key*; ssh-keygen -q -t ed25519 -N '' -f ~/.ssh/key",
    );
    team.ok("alice", "sed -i /ci:/d inventory/hive.yml");
    team.add("ci", "deployer, services: [web]");
    team.ok("alice", &format!("{SYNC}; share"));
    wait("the session of the old key to end", || {
        logs.try_wait().unwrap()
    });
    // A checkout that still lists her cannot bring her back.
    team.fails(
        "bob",
        "hive setup-hosts --allow-stale-checkout --timeout 60",
        "key revision",
    );

    team.stage.sh(
        1,
        "mkdir /home/admin/.ssh; cp vera/.ssh/key.pub /home/admin/.ssh/authorized_keys",
    );
    team.fails(
        "alice",
        SYNC,
        "p-hive1.test still accepts a removed key of vera in /home/admin/.ssh/authorized_keys",
    );
    team.stage.sh(1, "rm /home/admin/.ssh/authorized_keys");
    team.ok("alice", SYNC);
}

pub fn an_administrator_leaves(team: &Team) {
    team.ok("bob", "git checkout -q .; git pull -q; hive status");
    team.ok("alice", "sed -i /bob:/d inventory/hive.yml");
    team.fails("alice", "hive plan", "a former administrator");
    team.stage.set_reachable("p-hive1", false);
    team.stage.sh(
        1,
        "cp /etc/ssh/authorized_keys.d/admin /etc/ssh/keys-of-the-seed",
    );
    team.fails("alice", SYNC, "bob can log in with the stage's old keys");
    team.fails(
        "alice",
        &format!("{SYNC} --without p-hive1"),
        "a former administrator",
    );
    assert!(!team.logs_in("bob", 0));
    team.stage.set_reachable("p-hive1", true);
    // The peers have another CA and another seed key by now, and no command runs.
    let logs_in_with_key_of =
        |who: &str| team.gives_root(&format!("../../{who}/site/.hive/private/id_ed25519"), 1);
    let accepted = || ["bob", "alice"].map(logs_in_with_key_of);
    wait("the old shared key to be refused", || {
        (!logs_in_with_key_of("bob")).then_some(())
    });
    assert_eq!(accepted(), [false, true]);
    assert!(team.logs_in("ci", 1));
    // A boot writes the keys of the old seed, and sshd starts before a peer responds.
    team.stage.sh(
        1,
        "systemctl stop hived; cp /etc/ssh/keys-of-the-seed /etc/ssh/authorized_keys.d/admin",
    );
    assert_eq!(accepted(), [true, false]);
    team.stage.sh(1, &format!("$(sed -n 's/^ExecStartPre=-//p' {TREE}/etc/systemd/system/ssh.service.d/20-key-list.conf)"));
    assert_eq!(accepted(), [false, true]);
    team.stage.sh(1, "systemctl start hived");
    assert_has(
        &team.ok("alice", &format!("{SYNC}; share")),
        &["hive cannot rotate", "registry and Zabbix passwords"],
    );
    for file in [
        "ca/cakey.pem",
        "seed-key.pk8",
        "id_ed25519",
        "secrets.key",
        "hosts/p-hive0/key.pem",
        "hosts/p-hive1/ssh_host_ed25519_key",
    ] {
        let [new, old] = ["alice", "bob"]
            .map(|who| fs::read(team.site(who).join(".hive/private").join(file)).unwrap());
        assert_ne!(new, old, "{file}");
    }
    team.ok(
        "bob",
        "git pull -q; cp ../../alice/site/.hive/private/known_hosts .hive/private",
    );
    for host in 0..3 {
        let (_, output) = team.run("bob", &format!("SSH_ASKPASS_REQUIRE=force ssh -F .hive/private/ssh_config -i ~/.ssh/key p-hive{host} true"));
        assert_has(&output, &["Permission denied"]);
    }
    team.fails("bob", "hive plan", "none of your ssh keys");
    team.fails(
        "bob",
        "git checkout -q HEAD~ inventory; hive plan",
        "not encrypted to this key",
    );
    team.ok("rita", "git pull -q; hive apply --yes; hive plan");
    team.ok("ci", "git pull -q; hive deploy web=1");
    assert!(!team.ok("alice", SYNC).contains("rotating"));
}
