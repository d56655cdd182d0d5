//! Whoever leaves has no access, and whoever stays keeps theirs.

use super::desk::{Team, assert_has};

const SYNC: &str = "hive operators sync";
const SHARED_KEY: &str = ".hive/private/id_ed25519";
const OPERATORS: [(&str, &str); 5] = [
    ("alice", "admin"),
    ("bob", "admin"),
    ("rita", "admin"),
    ("ci", "deployer, services: [web]"),
    ("vera", "viewer"),
];

#[test]
#[ignore = "suite teams"]
fn on_a_stage_that_this_release_converts() {
    let Some(team) = Team::without_services("number_of_managers: 1") else {
        return;
    };
    list_operators(&team);
    team.fails(
        "alice",
        &format!("HIVE_IDENTITY=../../stranger/.ssh/key {SYNC}"),
        "an administrator who stays",
    );
    convert(&team);
    assert_no_root(&team, "~/first-key");
    remove_vera(&team);
    an_older_branch_restores_nobody(&team);
    administrators_cannot_remove_themselves(&team);
    a_rotation_locks_out_nobody_else(&team);
    another_administrator_finishes_a_rotation(&team);
    a_demoted_administrator_keeps_no_account(&team);
}

fn list_operators(team: &Team) {
    team.ok("alice", &format!(
        "cp {SHARED_KEY} ~/first-key; hive backup secret; echo value | hive secret set first
         git init -q --bare -b main ../../origin; git init -q -b main; git remote add origin ../../origin
         git add -A; git commit -qm start; git push -qu origin main"
    ));
    for (name, role) in OPERATORS {
        team.add(name, role);
    }
}

fn convert(team: &Team) {
    team.ok(
        "alice",
        &format!("{SYNC}; share; git tag v1; git push -q origin v1"),
    );
    for (who, _) in &OPERATORS[1..] {
        team.ok(who, "git clone -q ../../origin .; hive ps");
    }
}

#[track_caller]
fn assert_no_root(team: &Team, key: &str) {
    for host in 0..3 {
        assert!(team.gives_root(SHARED_KEY, host) && !team.gives_root(key, host));
    }
}

/// In the documented order: the commit that is applied still lists her.
fn remove_vera(team: &Team) {
    team.ok(
        "alice",
        &format!("{SYNC}; git branch feature; sed -i /vera:/d inventory/hive.yml; {SYNC}; share"),
    );
}

fn an_older_branch_restores_nobody_without_a_flag(team: &Team) {
    let (_, plan) = team.run("alice", "git checkout -q feature; hive plan");
    assert_has(&plan, &["! blocked operator vera", "--readmit vera"]);
    for command in ["operators sync", "apply --yes"] {
        team.fails(
            "alice",
            &format!("hive {command}"),
            "lacks the uncommitted edits",
        );
    }
    for command in [
        "operators sync",
        "apply --yes",
        "setup-hosts",
        "keys rotate admin",
        "seed p-hive0",
    ] {
        team.fails(
            "alice",
            &format!("hive {command} --allow-stale-checkout"),
            "--readmit vera",
        );
    }
    team.ok("alice", "git checkout -qf main");
    // A colleague who has not pulled, and changes something else.
    team.ok("rita", "sed -i /ci:/d inventory/hive.yml");
    assert_has(
        &team.run("rita", "hive plan").1,
        &["+ create operator vera", "- remove operator ci"],
    );
    team.fails("rita", SYNC, "run `git pull`");
    team.fails(
        "rita",
        &format!("{SYNC} --allow-stale-checkout"),
        "key revision",
    );
    team.ok("rita", "git checkout -q .");
    assert!((0..3).all(|host| !team.logs_in("vera", host) && team.logs_in("ci", host)));
}

fn an_older_branch_restores_nobody(team: &Team) {
    an_older_branch_restores_nobody_without_a_flag(team);
    team.fails(
        "alice",
        &format!("git revert --no-edit HEAD; {SYNC}"),
        "taken from vera",
    );
    assert_eq!(team.run("alice", &format!("{SYNC} --readmit verra")).0, 2);
    team.ok("alice", &format!("{SYNC} --readmit vera; share"));
    assert!(team.logs_in("vera", 0));
    assert_has(
        &team.ok("vera", "hive history"),
        &["operator vera: gains access", "operator vera: loses access"],
    );
}

fn administrators_cannot_remove_themselves(team: &Team) {
    team.ok(
        "bob",
        &format!("git pull -q; hive ps; cp {SHARED_KEY} ~/before"),
    );
    for edit in ["/bob:/d", "/bob:/s/admin/viewer/"] {
        team.ok("bob", &format!("sed -i '{edit}' inventory/hive.yml"));
        for command in ["operators sync", "setup-hosts", "keys rotate all"] {
            let (status, output) = team.run("bob", &format!("hive {command}"));
            let is_refused = output.contains("an administrator who stays")
                || output.contains("permission denied");
            assert!(status == 1 && is_refused, "{output}");
        }
        team.ok(
            "bob",
            &format!("git checkout -q .; cmp {SHARED_KEY} ~/before"),
        );
    }
    team.ok("bob", "hive ssh -t p-hive0 -- true");
}

fn a_rotation_locks_out_nobody_else(team: &Team) {
    team.ok("bob", "git pull -q; hive ps");
    team.ok("rita", "git pull -q; git checkout -qb secret; echo value | hive secret set second; git add -A; git commit -qm secret; git push -q origin secret");
    team.ok("alice", "sed -i /bob:/d inventory/hive.yml");
    assert_eq!(team.run("alice", &format!("{SYNC} --no-rotate")).0, 2);
    assert_has(&team.ok("alice", SYNC), &["recovery secret was replaced"]);
    assert_no_root(team, &format!("../../bob/site/{SHARED_KEY}"));
    let [new, old] = ["alice", "bob"].map(|who| team.ok(who, "hive backup secret"));
    assert_ne!(new, old);

    // Nothing has been pushed.
    team.ok("ci", "hive ps; hive status; git clone -q -b v1 ../../origin ~/tag 2>/dev/null; cd ~/tag; hive ps");
    team.ok(
        "rita",
        "for host in 0 1 2; do hive ssh -t p-hive$host -- sudo -n true; done",
    );
    team.fails("bob", "hive ps", "still lists you");

    // A key that no rotation generated stays unknown.
    let reload = "systemctl reload ssh; sleep 1";
    team.stage.sh(1, &format!("cd /etc/ssh; mv ssh_host_ed25519_key real; cp $OLDPWD/stranger/.ssh/key ssh_host_ed25519_key; {reload}"));
    let (status, output) = team.run(
        "ci",
        "cd ~/tag; hive ps >/dev/null; ssh -F .hive/private/ssh_config p-hive1 hived status",
    );
    team.stage.sh(
        1,
        &format!("mv /etc/ssh/real /etc/ssh/ssh_host_ed25519_key; {reload}"),
    );
    assert!(
        status == 255 && output.contains("Host key verification failed"),
        "{output}"
    );

    team.ok(
        "alice",
        "share; git pull -q --no-rebase --no-edit origin secret; hive keys rotate secrets; share",
    );
    team.ok(
        "rita",
        "git checkout -qf main; git pull -q; hive operators sync",
    );
}

fn another_administrator_finishes_a_rotation(team: &Team) {
    team.add("bob", "admin");
    team.ok("alice", &format!("{SYNC} --readmit bob; share"));
    for who in ["bob", "rita"] {
        team.ok(who, "git checkout -q .; git pull -q; hive ps");
    }
    let remove = format!("sed -i /bob:/d inventory/hive.yml; exec {SYNC}");
    let mut lost = team.start_until(
        "rita",
        &remove,
        "using the new key\np-hive0.test: delivering a new seed\np-hive1.test",
    );
    lost.kill().unwrap();
    lost.wait().unwrap();
    team.ok("rita", "rm -rf .hive .git ./*");
    team.ok("ci", "git pull -q; hive ps");
    assert_has(
        &team.ok("alice", &remove),
        &["took keys from the hosts", "admin: replaced"],
    );
    assert_no_root(team, &format!("../../bob/site/{SHARED_KEY}"));
    team.ok("alice", "share");
    team.ok(
        "rita",
        &format!(
            "rm .gitignore; git clone -q ../../origin .; {SYNC}; test -z \"$(git status --short)\""
        ),
    );
}

fn a_demoted_administrator_keeps_no_account(team: &Team) {
    team.stage
        .sh(1, "cp rita/.ssh/key.pub /etc/ssh/authorized_keys.d/rita");
    let output = team.fails(
        "alice",
        &format!("sed -i /rita:/s/admin/viewer/ inventory/hive.yml; {SYNC}"),
        "key of rita in /etc/ssh/authorized_keys.d/rita",
    );
    assert_has(&output, &["only one key, that of alice"]);
    team.stage.sh(1, "rm /etc/ssh/authorized_keys.d/rita");
    team.ok("alice", &format!("{SYNC}; share"));
    assert_no_root(team, "../../rita/.ssh/key");
    team.ok("rita", "git pull -q; hive ps");
    team.fails(
        "alice",
        &format!("git checkout -q HEAD~ inventory; {SYNC}"),
        "--readmit rita",
    );
}
