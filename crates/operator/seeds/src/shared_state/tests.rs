use hive_access::operators::{Operator, public_key};
use tempfile::TempDir;

use super::*;
use crate::host_key;
use crate::rotation::{self, Key};
use crate::seeds::{Machines, Seeder};

/// Three operators with a checkout each, which share one committed file.
struct Team {
    directory: TempDir,
    stage: Stage,
    keys: Vec<PersonalKey>,
}

const ALICE: usize = 0;
const BOB: usize = 1;
const VIEWER: usize = 2;

impl Team {
    fn new() -> Self {
        let (directory, mut stage) = (
            tempfile::tempdir().unwrap(),
            crate::site_keys::tests::stage(),
        );
        // Local VMs get their `ssh_config` only when they start.
        stage.provider = hive_site::Provider::Prepared;
        let keys = [
            ("alice", Role::Admin),
            ("bob", Role::Admin),
            ("vera", Role::Viewer),
        ]
        .map(|(name, role)| {
            let (pair, file) = (
                host_key::generate(name).unwrap(),
                directory.path().join(name),
            );
            pair.save(&file).unwrap();
            let public = public_key(&pair.public).unwrap();
            let operator = Operator {
                name: name.into(),
                role,
                keys: vec![public.clone()],
                services: Vec::new(),
            };
            stage.operators.push(operator.clone());
            PersonalKey {
                operator,
                public,
                file: Some(file),
                has_passphrase: false,
            }
        });
        let team = Self {
            directory,
            stage,
            keys: keys.into(),
        };
        let context = team.context(ALICE).made().unwrap();
        let seeder = Seeder::open(&context, &team.stage, Machines::OfProvider).unwrap();
        seeder.seed(&team.stage.hosts()[0]).unwrap();
        crate::seeds::logins::save(&context, &team.stage, &seeder.admin).unwrap();
        Roster::accept(&context, &team.stage).unwrap();
        team.put(ALICE, "db_password", "first");
        assert!(team.sync(ALICE).unwrap().exported);
        team
    }

    fn context(&self, who: usize) -> ContextFolder {
        ContextFolder::at(self.directory.path().join(who.to_string()))
    }

    fn file(&self) -> PathBuf {
        path(self.directory.path(), "private")
    }

    fn sync(&self, who: usize) -> Result<Synced> {
        let state = SharedState {
            context: &self.context(who),
            stage: &self.stage,
            file: self.file(),
        };
        state.sync(Some(&self.keys[who]), true)
    }

    fn put(&self, who: usize, name: &str, text: &str) {
        write(&self.context(who).path(name), 0o600, text.as_bytes()).unwrap();
    }

    fn get(&self, who: usize, name: &str) -> Option<String> {
        fs::read_to_string(self.context(who).path(name)).ok()
    }
}

#[test]
fn an_administrator_gets_every_key_and_a_viewer_none() {
    let team = Team::new();
    let committed = fs::read_to_string(team.file()).unwrap();
    assert!(!committed.contains("PRIVATE KEY") && !committed.contains("db_password"));
    assert!(team.sync(BOB).unwrap().has_keys);
    assert_eq!(
        files::read(&team.context(BOB)).unwrap(),
        files::read(&team.context(ALICE)).unwrap()
    );
    assert!(
        team.get(BOB, "ssh_config")
            .unwrap()
            .contains("/1/id_ed25519")
    );
    assert!(!team.sync(VIEWER).unwrap().has_keys);
    assert!(
        files::read(&team.context(VIEWER))
            .unwrap()
            .keys()
            .all(|name| files::is_public(name))
    );
    assert!(team.get(VIEWER, "ssh_config").unwrap().contains("/vera\""));
    assert_eq!(
        team.get(VIEWER, "known_hosts"),
        team.get(ALICE, "known_hosts")
    );
    for who in [ALICE, BOB, VIEWER] {
        assert!(team.sync(who).unwrap().imported.is_empty());
    }
    assert_eq!(fs::read_to_string(team.file()).unwrap(), committed);
}

#[test]
fn an_old_commit_undoes_neither_a_change_nor_a_deletion() {
    let team = Team::new();
    team.put(ALICE, "marker", "");
    team.sync(ALICE).unwrap();
    team.sync(BOB).unwrap();
    let old = fs::read(team.file()).unwrap();
    team.put(ALICE, "db_password", "second");
    fs::remove_file(team.context(ALICE).path("marker")).unwrap();
    team.sync(ALICE).unwrap();
    fs::write(team.file(), old).unwrap();
    team.put(BOB, "of_bob", "kept");
    for who in [BOB, ALICE, BOB] {
        team.sync(who).unwrap();
    }
    for who in [ALICE, BOB] {
        let files = ["db_password", "marker", "of_bob"].map(|name| team.get(who, name));
        assert_eq!(files, [Some("second".into()), None, Some("kept".into())]);
    }
}

#[test]
fn a_lost_key_is_restored_and_a_conflict_loses_nothing() {
    let team = Team::new();
    team.sync(BOB).unwrap();
    fs::remove_dir_all(team.context(BOB).path("ca")).unwrap();
    team.put(BOB, "db_password", "of bob");
    team.put(ALICE, "db_password", "of alice");
    team.sync(ALICE).unwrap();
    assert!(!team.sync(BOB).unwrap().exported);
    fs::remove_file(team.context(BOB).path("ca/cakey.pem")).unwrap();
    team.sync(BOB).unwrap();
    assert_eq!(
        files::read(&team.context(BOB)).unwrap(),
        files::read(&team.context(ALICE)).unwrap()
    );
    let copy = format!("replaced/db_password.{:.12}", sha256_hex(b"of bob"));
    assert_eq!(team.get(BOB, &copy).unwrap(), "of bob");
}

#[test]
fn recipients_change_only_when_the_roster_is_accepted() {
    let mut team = Team::new();
    team.stage.operators.remove(BOB);
    team.stage.operators[1].role = Role::Admin;
    team.keys[VIEWER].operator.role = Role::Admin;
    team.put(ALICE, "db_password", "second");
    team.sync(ALICE).unwrap();
    assert!(
        team.sync(VIEWER)
            .unwrap_err()
            .text()
            .contains("hive operators sync")
    );

    let context = team.context(ALICE);
    Roster::accept(&context, &team.stage).unwrap();
    team.sync(ALICE).unwrap();
    assert!(team.sync(VIEWER).unwrap().has_keys && team.sync(BOB).is_err());
    assert_eq!(rotation::revision(&context).unwrap(), 1);
    let roster = Roster::load(&context).unwrap().unwrap();
    let exposure = roster.exposure(&context, &team.stage).unwrap().unwrap();
    assert_eq!(exposure.admins, ["bob"]);
    assert!(
        [Key::Ca, Key::Seed, Key::Admin]
            .iter()
            .all(|key| exposure.keys.contains(key))
    );
}

#[test]
fn only_plain_names_inside_the_directory_are_shared() {
    assert!(
        ["hosts/a/key.pem", "secrets.key.new", "rotation/ca.json"]
            .into_iter()
            .all(files::is_shared)
    );
    for name in [
        "../x",
        "/etc/x",
        "a/../../x",
        "./run/x",
        "",
        "images/a",
        "ssh_config",
        "apply.lock",
        "a.17.new",
    ] {
        assert!(!files::is_shared(name), "{name}");
    }
}
