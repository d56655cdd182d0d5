//! Random sequences of joining, leaving, branching, merging, reverting and interrupted commands in five clones.
//!
//! After each step, the hosts give everybody exactly the role of the last successful `hive operators sync`, and only
//! administrators have ever been able to read a current key. `HIVE_SEED=n` replays one sequence, and `HIVE_SEEDS=n` runs
//! that many.

use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::io::{BufRead as _, BufReader};

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use fastrand::Rng;
use hive_access::operators::Role;
use serde::Deserialize;

use super::desk::Team;

const PEOPLE: [&str; 5] = ["alice", "bob", "rita", "ci", "vera"];
const STEPS: [Step; 7] = [
    Step::Edit,
    Step::StaleEdit,
    Step::Interrupt,
    Step::OlderBranch,
    Step::Merge,
    Step::Revert,
    Step::Outsider,
];
const SYNC: &str = "hive operators sync";
const COMMIT: &str = "git add -A; git commit -q --allow-empty -m change";
const KEYS: [&str; 11] = [
    "id_ed25519",
    "seed-key.pk8",
    "ca/cakey.pem",
    "secrets.key",
    "recovery_secret",
    "hosts/p-hive0/key.pem",
    "hosts/p-hive1/key.pem",
    "hosts/p-hive2/key.pem",
    "hosts/p-hive0/ssh_host_ed25519_key",
    "hosts/p-hive1/ssh_host_ed25519_key",
    "hosts/p-hive2/ssh_host_ed25519_key",
];

#[derive(Debug, Clone, Copy)]
enum Step {
    /// An administrator pulls, and changes somebody's role.
    Edit,
    /// The same without pulling.
    StaleEdit,
    /// An edit whose command is killed. The same or another administrator finishes it.
    Interrupt,
    /// An administrator applies an earlier commit, perhaps overriding the check of the checkout.
    OlderBranch,
    /// A branch from an earlier commit changes a role and the shared state, and is merged.
    Merge,
    /// An administrator reverts the inventory and the shared state to an earlier commit.
    Revert,
    /// Somebody who is not an administrator lists themselves as one.
    Outsider,
}

type Roles = BTreeMap<&'static str, Role>;

struct Model {
    team: Team,
    random: Rng,
    granted: Roles,
    /// The highest role that those who were removed or demoted may get without `--readmit`.
    limits: BTreeMap<&'static str, Option<Role>>,
    /// Whose stage directory has the current keys.
    keeper: &'static str,
    /// The commits of the successful runs.
    commits: Vec<String>,
    /// Every ciphertext that was in a clone or on a host.
    ciphertexts: BTreeSet<String>,
    /// Every shared ssh key that the stage has had.
    shared_keys: BTreeSet<Vec<u8>>,
    /// Every file that each person has had or could have decrypted.
    known: BTreeMap<&'static str, BTreeSet<Vec<u8>>>,
}

#[test]
#[ignore = "suite teams"]
fn access_follows_the_last_successful_sync() {
    let number = |name| {
        std::env::var(name)
            .ok()
            .map(|text| text.parse::<u64>().unwrap())
    };
    let seeds =
        number("HIVE_SEED").map_or(0..number("HIVE_SEEDS").unwrap_or(1), |seed| seed..seed + 1);
    for seed in seeds {
        let Some(team) = Team::without_services("number_of_managers: 1") else {
            return;
        };
        let mut model = Model::new(team, seed);
        let mut steps = [STEPS, STEPS].concat();
        model.random.shuffle(&mut steps);
        for step in [Step::Edit].into_iter().chain(steps) {
            println!("== HIVE_SEED={seed}: {step:?} with {:?}", model.granted);
            model.take(step);
            model.check();
        }
        // However outdated their clone is, every administrator can still change the stage.
        for admin in model.admins() {
            model.update(admin);
            assert!(model.sync(admin, ""), "{admin} is locked out");
        }
        model.check();
    }
}

/// The private files in a ciphertext of the shared state, if `identity` opens it.
fn decrypt(ciphertext: &str, identity: &[u8]) -> Option<Vec<Vec<u8>>> {
    #[derive(Deserialize)]
    struct Entry {
        content: Option<String>,
    }
    /// An unfinished rotation holds the new keys.
    #[derive(Deserialize)]
    struct Rotation {
        files: BTreeMap<String, Vec<u8>>,
    }
    let identity = age::ssh::Identity::from_buffer(identity, None).unwrap();
    let plaintext = age::decrypt(&identity, &STANDARD.decode(ciphertext).unwrap()).ok()?;
    let entries: BTreeMap<String, Entry> = serde_json::from_slice(&plaintext).unwrap();
    let contents = entries.into_values().filter_map(|entry| entry.content);
    let mut files = Vec::from_iter(contents.map(|text| STANDARD.decode(text).unwrap()));
    let rotations = files
        .iter()
        .flat_map(|file| serde_json::from_slice::<Rotation>(file));
    files.extend(Vec::from_iter(
        rotations.flat_map(|next| next.files.into_values()),
    ));
    Some(files)
}

impl Model {
    /// Converts a stage whose keys everybody has copied.
    fn new(team: Team, seed: u64) -> Self {
        team.ok("alice", "echo '    operators:' >>inventory/hive.yml; hive backup secret; echo value | hive secret set first");
        for who in PEOPLE {
            team.ok(
                who,
                "rm ~/.ssh/key*; ssh-keygen -q -t ed25519 -N '' -f ~/.ssh/key",
            );
            // With a line in between, git merges changes to different people.
            team.ok(
                "alice",
                &format!("printf '      # {who}:\\n      #\\n' >>inventory/hive.yml"),
            );
        }
        let mut model = Self {
            team,
            random: Rng::with_seed(seed),
            granted: Roles::new(),
            limits: BTreeMap::new(),
            keeper: "alice",
            commits: Vec::new(),
            ciphertexts: BTreeSet::new(),
            shared_keys: BTreeSet::new(),
            known: BTreeMap::new(),
        };
        let first_keys = model.keys_of("alice");
        model.shared_keys.insert(first_keys[0].clone());
        let first_keys = BTreeSet::from_iter(first_keys);
        model.known = PEOPLE.map(|who| (who, first_keys.clone())).into();
        for (who, role) in
            PEOPLE
                .into_iter()
                .zip([Role::Admin, Role::Admin, Role::Admin, Role::Deployer])
        {
            model.write("alice", who, Some(role));
        }
        model.team.ok("alice", "git init -q --bare -b main ../../origin; git init -q -b main; git remote add origin ../../origin");
        assert!(model.sync("alice", ""));
        for who in &PEOPLE[1..] {
            model.team.ok(who, "git clone -q ../../origin .");
        }
        model.check();
        model
    }

    fn admins(&self) -> Vec<&'static str> {
        let admins = self
            .granted
            .iter()
            .filter(|(_, role)| **role == Role::Admin);
        admins.map(|(who, _)| *who).collect()
    }

    fn keys_of(&self, who: &str) -> Vec<Vec<u8>> {
        let directory = self.team.site(who).join(".hive/private");
        KEYS.iter()
            .flat_map(|name| fs::read(directory.join(name)))
            .collect()
    }

    /// The roles in the inventory of a clone.
    fn listed(&self, clone: &str) -> Roles {
        let text = fs::read_to_string(self.team.site(clone).join("inventory/hive.yml")).unwrap();
        let role = |who: &'static str| {
            let (_, rest) = text.split_once(&format!("{who}: {{role: "))?;
            Some((who, Role::named(rest.split(',').next()?)?))
        };
        PEOPLE.into_iter().filter_map(role).collect()
    }

    fn write(&self, clone: &str, who: &str, role: Option<Role>) {
        let key = format!("keys: [$(cut -d' ' -f1,2 ../../{who}/.ssh/key.pub)]");
        let line = match role {
            None => format!("# {who}:"),
            Some(Role::Deployer) => format!("{who}: {{role: deployer, services: web, {key}}}"),
            Some(role) => format!("{who}: {{role: {role}, {key}}}"),
        };
        self.team.ok(
            clone,
            &format!("sed -i \"s|.* {who}:.*|      {line}|\" inventory/hive.yml"),
        );
    }

    /// Gives somebody else another role. Returns the flag that this needs.
    fn edit(&mut self, admin: &str) -> String {
        let others = Vec::from_iter(PEOPLE.into_iter().filter(|who| *who != admin));
        let who = self.random.choice(others).unwrap();
        let mut roles = vec![
            None,
            None,
            Some(Role::Viewer),
            Some(Role::Deployer),
            Some(Role::Admin),
            Some(Role::Admin),
        ];
        roles.retain(|role| role.as_ref() != self.listed(admin).get(who));
        let role = self.random.choice(roles).unwrap();
        self.write(admin, who, role);
        match self.limits.get(who).is_some_and(|limit| role > *limit) {
            true => format!("--readmit {who}"),
            false => String::new(),
        }
    }

    /// Returns a clone to the shared branch. Its stage directory keeps whatever it has imported.
    fn update(&self, who: &str) {
        self.team.ok(
            who,
            "git fetch -q; git checkout -qf -B main origin/main; git clean -qfd",
        );
    }

    /// Runs the command, and pushes its result. Returns whether it succeeded.
    fn sync(&mut self, who: &'static str, flags: &str) -> bool {
        let (wanted, (status, output)) = (
            self.listed(who),
            self.team.run(who, &format!("{SYNC} {flags}")),
        );
        println!("{output}");
        self.collect();
        if status != 0 {
            return false;
        }
        assert!(self.granted.is_empty() || self.admins().contains(&who));
        for person in PEOPLE {
            let (old, new) = (
                self.granted.get(person).copied(),
                wanted.get(person).copied(),
            );
            if self.limits.get(person).is_some_and(|limit| new > *limit) {
                assert!(
                    flags.contains(&format!("--readmit {person}")),
                    "{person} is back"
                );
                self.limits.remove(person);
            }
            if old.is_some() && new.is_none() {
                self.limits.insert(person, None);
            } else if old == Some(Role::Admin) && new != old {
                assert_ne!(person, who);
                self.limits.insert(person, Some(Role::Deployer));
            }
        }
        (self.granted, self.keeper) = (wanted, who);
        let push = format!(
            "{COMMIT}; git push -qf origin HEAD:main HEAD:refs/tags/v{}; git rev-parse HEAD",
            self.commits.len()
        );
        self.commits.push(self.team.ok(who, &push));
        true
    }

    fn take(&mut self, step: Step) {
        let admin = self.random.choice(self.admins()).unwrap();
        let earlier = self.random.choice(&self.commits).unwrap().clone();
        let before = self.granted.clone();
        if !matches!(step, Step::StaleEdit) {
            self.update(admin);
            self.team.ok(admin, "git fetch -q --tags");
        }
        match step {
            Step::Edit => {
                let flags = self.edit(admin);
                assert!(self.sync(admin, &flags));
            }
            Step::StaleEdit => {
                let (base, flags) = (self.listed(admin), self.edit(admin));
                assert!(!self.sync(admin, &flags) || base == before);
            }
            Step::Interrupt => self.interrupt(admin),
            Step::OlderBranch => {
                self.team.ok(
                    admin,
                    &format!("git checkout -q -B branch-{earlier} {earlier}"),
                );
                if self.sync(admin, "") {
                    assert_eq!(self.granted, before);
                } else if self.random.bool() {
                    self.sync(admin, "--allow-stale-checkout");
                }
            }
            Step::Merge => {
                self.team
                    .ok(admin, &format!("git checkout -q -B side {earlier}"));
                let (flags, side) = (
                    self.edit(admin),
                    self.random.choice(["ours", "theirs"]).unwrap(),
                );
                self.team.run(
                    admin,
                    &format!("echo value | hive secret set s{earlier:.8}"),
                );
                self.team.ok(admin, &format!(
                    "{COMMIT}; git checkout -q main
                     git merge -q --no-edit side || git checkout -q --{side} $(git diff --name-only --diff-filter=U)
                     {COMMIT}"
                ));
                self.sync(admin, &flags);
            }
            Step::Revert => {
                self.team.ok(
                    admin,
                    &format!("git checkout -q {earlier} inventory operators; {COMMIT}"),
                );
                self.sync(admin, "");
            }
            Step::Outsider => {
                let others = PEOPLE
                    .into_iter()
                    .filter(|who| before.get(who) != Some(&Role::Admin));
                if let Some(who) = self.random.choice(Vec::from_iter(others)) {
                    self.write(who, who, Some(Role::Admin));
                    assert!(!self.sync(who, &format!("--allow-stale-checkout --readmit {who}")));
                    self.team.ok(who, "git checkout -q .");
                }
            }
        }
    }

    fn interrupt(&mut self, admin: &'static str) {
        // The removal of an administrator has the most steps.
        let others = Vec::from_iter(self.admins().into_iter().filter(|who| *who != admin));
        let flags = match self.random.choice(others) {
            Some(leaving) => {
                self.write(admin, leaving, None);
                String::new()
            }
            None => self.edit(admin),
        };
        let mut command = self.team.command(admin, &format!("exec {SYNC} {flags}"));
        let mut child = command.spawn().unwrap();
        let lines = BufReader::new(child.stdout.as_mut().unwrap()).lines();
        for line in lines.take(self.random.usize(1..28)) {
            println!("{}", line.unwrap());
        }
        child.kill().unwrap();
        child.wait().unwrap();
        self.collect();
        let wanted = self.listed(admin);
        let mut staying = self.admins();
        staying.retain(|who| wanted.get(who) == Some(&Role::Admin));
        let next = self.random.choice(staying).unwrap();
        if next != admin {
            self.update(next);
            self.team.ok(
                next,
                &format!("cp ../../{admin}/site/inventory/hive.yml inventory"),
            );
        }
        assert!(self.sync(next, &flags), "{next} cannot finish");
    }

    /// Gives everybody what is in their stage directory, and what their key opens anywhere.
    fn collect(&mut self) {
        #[derive(Deserialize)]
        struct Document {
            private: String,
        }
        let clones = PEOPLE.map(|who| self.team.site(who).join("operators/private.json"));
        let on_host = self
            .team
            .stage
            .path("p-hive0/var/lib/hive/shared-state.json");
        for text in clones.iter().chain([&on_host]).flat_map(fs::read) {
            let ciphertext = serde_json::from_slice::<Document>(&text).unwrap().private;
            let is_new = self.ciphertexts.insert(ciphertext.clone());
            for who in PEOPLE.into_iter().filter(|_| is_new) {
                let identity = fs::read(self.team.stage.path(who).join(".ssh/key")).unwrap();
                let files = decrypt(&ciphertext, &identity).unwrap_or_default();
                self.known.entry(who).or_default().extend(files);
            }
        }
        for who in PEOPLE {
            let keys = self.keys_of(who);
            self.known.entry(who).or_default().extend(keys);
        }
    }

    /// What a host lets a private key do: everything, only what a viewer may, or nothing.
    fn access(&self, key: &[u8], host: usize) -> Option<Role> {
        fs::write(self.team.stage.path("tried-key"), key).unwrap();
        let (status, output) = self.team.run(
            self.keeper,
            &format!(
                "chmod 600 ../../tried-key; grep -v IdentityFile .hive/private/ssh_config >~/config
             ssh -F ~/config -o BatchMode=yes -i ../../tried-key p-hive{host} sudo -n true"
            ),
        );
        match output.split_once("has the role ") {
            _ if status == 0 => Some(Role::Admin),
            Some((_, role)) => Role::named(role.trim()),
            None => {
                assert!(output.contains("Permission denied (publickey"), "{output}");
                None
            }
        }
    }

    fn check(&mut self) {
        self.collect();
        let current = self.keys_of(self.keeper);
        assert_eq!(current.len(), KEYS.len());
        for who in PEOPLE {
            let role = self.granted.get(who).copied();
            let personal = fs::read(self.team.stage.path(who).join(".ssh/key")).unwrap();
            for host in 0..3 {
                assert_eq!(self.access(&personal, host), role, "{who} on host {host}");
            }
            for (name, key) in KEYS.iter().zip(&current) {
                assert_eq!(
                    self.known[who].contains(key),
                    role == Some(Role::Admin),
                    "{who} and {name}"
                );
            }
            // A clone works without a pull, as long as it lists its owner's role.
            if role.is_some() {
                if self.listed(who).get(who) != role.as_ref() {
                    self.update(who);
                }
                self.team.ok(who, "hive ps");
            }
        }
        self.shared_keys.insert(current[0].clone());
        for (number, key) in self.shared_keys.iter().enumerate() {
            let role = (*key == current[0]).then_some(Role::Admin);
            assert_eq!(self.access(key, (number + self.commits.len()) % 3), role);
        }
    }
}
