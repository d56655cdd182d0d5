use hive_access::operators::{Operator, public_key};
use tempfile::TempDir;

use super::*;
use crate::host_key;
use crate::rotation::{self, Key, Rotation, Step};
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

    /// Changes the committed file without a key.
    fn edit(&self, change: impl FnOnce(&mut Document)) {
        let mut document = load::<Document>(&self.file()).unwrap().unwrap();
        change(&mut document);
        fs::write(self.file(), serde_json::to_vec(&document).unwrap()).unwrap();
    }

    #[track_caller]
    fn refuses(&self, who: usize, cause: &str) {
        let error = self.sync(who).unwrap_err().text();
        assert!(error.contains(cause), "{error}");
    }

    fn roster(&self, who: usize) -> Roster {
        Roster::load(&self.context(who)).unwrap().unwrap()
    }

    fn rotate_seed_key(&self, who: usize) {
        let context = self.context(who);
        let mut rotation = Rotation::start(&context, &self.stage, Key::Seed).unwrap();
        rotation.enter(&context, &self.stage, Step::Switch).unwrap();
        rotation.finish(&context).unwrap();
        self.sync(who).unwrap();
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

    // He is still root, and can read a key that is replaced before the admin key.
    team.put(ALICE, "hosts/p-hive0/key.pem", "new");
    Roster::accept(&context, &team.stage).unwrap();
    let exposure = team.roster(ALICE).exposure(&context, &team.stage).unwrap();
    assert!(
        exposure
            .unwrap()
            .keys
            .contains(&Key::Host("p-hive0".into()))
    );
}

fn add_jump_host(destination: &str) -> impl FnOnce(&mut Document) {
    let entry = Entry {
        version: 99,
        content: Some(destination.into()),
    };
    |document| drop(document.public.insert("jump_host".into(), entry))
}

#[test]
fn only_the_stages_own_signature_is_imported() {
    let (mut team, other) = (Team::new(), Team::new());
    let signed = fs::read_to_string(team.file()).unwrap();
    team.edit(add_jump_host("elsewhere"));
    team.refuses(ALICE, "changed after it was signed");
    team.refuses(VIEWER, "changed after it was signed");
    team.edit(|document| document.signature = None);
    team.refuses(ALICE, "not signed");
    fs::copy(other.file(), team.file()).unwrap();
    team.refuses(ALICE, "not written with the keys of the stage");
    assert_eq!(team.get(ALICE, "jump_host"), None);

    let from_windows = format!("\u{feff}{}", signed.replace('\n', "\r\n"));
    fs::write(team.file(), from_windows).unwrap();
    assert!(team.sync(BOB).unwrap().has_keys);
    team.stage.name = hive_site::StageName::Production;
    team.refuses(VIEWER, "belongs to stage \"private\"");
}

#[test]
fn a_stage_that_was_created_again_needs_a_new_directory() {
    let team = Team::new();
    team.sync(BOB).unwrap();
    let context = team.context(ALICE);
    fs::remove_file(team.file()).unwrap();
    fs::remove_dir_all(context.path("")).unwrap();
    Seeder::open(
        &context.clone().made().unwrap(),
        &team.stage,
        Machines::OfProvider,
    )
    .unwrap();
    Roster::accept(&context, &team.stage).unwrap();
    team.sync(ALICE).unwrap();
    team.refuses(BOB, "away");
    fs::rename(
        team.context(BOB).path(""),
        team.directory.path().join("old"),
    )
    .unwrap();
    team.sync(BOB).unwrap();
    assert_eq!(team.get(BOB, "id_ed25519"), team.get(ALICE, "id_ed25519"));
}

#[test]
fn what_a_new_clone_takes_from_an_unsigned_branch_does_not_outlive_it() {
    let team = Team::new();
    let signed = fs::read(team.file()).unwrap();
    team.edit(|document| document.signature = None);
    team.edit(add_jump_host("x; echo injected"));
    team.refuses(VIEWER, "invalid jump_host");
    team.edit(add_jump_host("elsewhere"));
    team.sync(VIEWER).unwrap();
    assert!(
        team.get(VIEWER, "ssh_config")
            .unwrap()
            .contains("elsewhere")
    );
    fs::write(team.file(), signed).unwrap();
    team.sync(VIEWER).unwrap();
    assert!(
        !team
            .get(VIEWER, "ssh_config")
            .unwrap()
            .contains("elsewhere")
    );
}

#[test]
fn a_replaced_seed_key_signs_nothing_for_those_who_know_its_successor() {
    let team = Team::new();
    team.sync(BOB).unwrap();
    team.sync(VIEWER).unwrap();
    let old = fs::read(team.file()).unwrap();
    team.rotate_seed_key(ALICE);
    team.rotate_seed_key(ALICE);
    team.sync(VIEWER).unwrap();
    assert_eq!(
        team.get(VIEWER, "seed-key.pub"),
        team.get(ALICE, "seed-key.pub")
    );
    fs::write(team.file(), old).unwrap();
    team.put(BOB, "jump_host", "elsewhere");
    assert!(team.sync(BOB).unwrap().exported);
    for who in [VIEWER, ALICE] {
        let synced = team.sync(who).unwrap();
        assert!(synced.imported.is_empty() && synced.has_keys == (who == ALICE));
    }
}

#[test]
fn a_clone_that_imports_without_a_listed_key_does_not_share_old_host_keys() {
    let team = Team::new();
    team.sync(BOB).unwrap();
    let (context, host) = (team.context(ALICE), Key::Host("p-hive0".into()));
    let mut rotation = Rotation::start(&context, &team.stage, host).unwrap();
    for step in [Step::Switch, Step::Drop] {
        rotation.enter(&context, &team.stage, step).unwrap();
    }
    team.sync(ALICE).unwrap();
    let unlisted = SharedState {
        context: &team.context(BOB),
        stage: &team.stage,
        file: team.file(),
    };
    assert!(!unlisted.sync(None, false).unwrap().has_keys);
    assert!(!team.sync(BOB).unwrap().exported);
    assert_eq!(team.get(BOB, "logins.json"), team.get(ALICE, "logins.json"));
}

#[test]
fn a_removal_survives_a_branch_that_changed_the_roster_more_often() {
    let mut team = Team::new();
    team.sync(BOB).unwrap();
    let (all, start) = (team.stage.operators.clone(), fs::read(team.file()).unwrap());
    team.stage.operators.remove(VIEWER);
    Roster::accept(&team.context(ALICE), &team.stage).unwrap();
    team.put(ALICE, "key_revision", "9\n");
    team.sync(ALICE).unwrap();
    fs::write(team.file(), start).unwrap();
    team.stage.operators = all;
    for name in ["robert", "bobby", "bob"] {
        team.stage.operators[BOB].name = name.into();
        Roster::accept(&team.context(BOB), &team.stage).unwrap();
        team.sync(BOB).unwrap();
    }
    for who in [ALICE, BOB] {
        team.sync(who).unwrap();
        assert_eq!(
            team.roster(who).returning(&team.stage),
            ["vera".to_owned()].into()
        );
        assert!(rotation::revision(&team.context(who)).unwrap() > 9);
    }
    Roster::accept_readmitting(&team.context(BOB), &team.stage, &["vera".into()]).unwrap();
    for who in [BOB, ALICE] {
        team.sync(who).unwrap();
        assert_eq!(team.roster(who).operators(), team.stage.operators);
    }
}

#[test]
fn keys_count_as_shared_once_a_seed_lacked_operators() {
    let team = Team::new();
    assert!(!team.roster(ALICE).may_be_shared() && team.roster(ALICE).is_settled());
    let (context, mut earlier) = (team.context(BOB).made().unwrap(), team.stage.clone());
    earlier.operators.clear();
    Seeder::open(&context, &earlier, Machines::OfProvider).unwrap();
    Roster::accept(&context, &team.stage).unwrap();
    let exposure = team.roster(BOB).exposure(&context, &team.stage).unwrap();
    assert!(team.roster(BOB).may_be_shared() && exposure.unwrap().keys.contains(&Key::Admin));
    Roster::declare_unshared(&context).unwrap();
    assert!(!team.roster(BOB).may_be_shared() && team.roster(BOB).is_settled());
}

/// Release 0.3.0 wrote the fixture for alice, whose key has the seed `[1; 32]`, after the removal of the viewer vera.
#[test]
fn the_file_of_release_0_3_0_opens_and_is_signed_from_then_on() {
    let mut team = Team::new();
    let pair = ssh_key::private::Ed25519Keypair::from_seed(&[1; 32]);
    let key = ssh_key::PrivateKey::from(pair);
    let (text, alice) = (
        key.to_openssh(ssh_key::LineEnding::LF).unwrap(),
        &mut team.keys[ALICE],
    );
    fs::write(alice.file.as_ref().unwrap(), text).unwrap();
    alice.public = public_key(&key.public_key().to_openssh().unwrap()).unwrap();
    team.stage.operators[ALICE].keys = vec![alice.public.clone()];
    let context = team.context(ALICE);
    fs::remove_dir_all(context.path("")).unwrap();
    let released = include_str!("fixtures/release-0.3.0.json");
    fs::write(team.file(), released).unwrap();

    let synced = team.sync(ALICE).unwrap();
    assert!(
        synced.has_keys && synced.exported && Seeder::has_keys(&context, &team.stage.hosts()[0])
    );
    let roster = team.roster(ALICE);
    assert!(roster.may_be_shared());
    let vera = roster.removed_keys().keys().cloned().collect();
    team.stage.operators[VIEWER].keys = vera;
    let error = Roster::accept(&context, &team.stage).unwrap_err().text();
    assert!(error.contains("--readmit vera"), "{error}");

    // An earlier commit is not an error.
    fs::write(team.file(), released).unwrap();
    assert!(team.sync(ALICE).unwrap().has_keys);
    assert!(
        fs::read_to_string(team.file())
            .unwrap()
            .contains("signature")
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
