//! Random sequences of commands against real engines. `HIVE_SEED` replays one, and `HIVE_SEEDS` sets their number.
//!
//! The model reads only the plan and Docker's specifications, so it can judge any release.

use std::collections::{BTreeMap, BTreeSet};

use serde_json::Value;

use super::Site;

const STEPS: usize = 60;
const NAMES: [&str; 4] = ["a", "b", "c", "d"];

/// The tag and the environment of each service.
type Inventory = BTreeMap<&'static str, (u32, u32)>;
type Specs = BTreeMap<String, Value>;

struct Model<'a> {
    site: &'a Site,
    random: fastrand::Rng,
    inventory: Inventory,
    /// Earlier commits. Each has a copy of the lock under its index.
    commits: Vec<Inventory>,
    version: u32,
    failing: Option<&'static str>,
    /// The images from which `hive rollback`, `hive deploy` or `hive deploy-services` took a service.
    left: BTreeMap<&'static str, String>,
}

fn image(spec: &Value) -> &str {
    spec["TaskTemplate"]["ContainerSpec"]["Image"]
        .as_str()
        .unwrap()
}

fn changed(before: &Specs, after: &Specs) -> BTreeSet<String> {
    let names = before.keys().chain(after.keys());
    names
        .filter(|it| before.get(*it) != after.get(*it))
        .cloned()
        .collect()
}

impl Model<'_> {
    fn specs(&self) -> Specs {
        let list = "docker service ls -q | xargs -r docker service inspect -f '{{json .Spec}}'";
        let specs = self.site.team.stage.sh(0, list);
        let specs = specs
            .lines()
            .map(|line| serde_json::from_str::<Value>(line).unwrap());
        let named = specs.map(|mut spec| {
            // Docker's answer is not stable in this.
            spec["TaskTemplate"]["ContainerSpec"]["Isolation"].take();
            (spec["Name"].as_str().unwrap().to_owned(), spec)
        });
        named.collect()
    }

    fn write(&self) {
        let service = |(name, (tag, round)): (&&str, &(u32, u32))| {
            format!(
                "  {name}:
    image: REGISTRY/app:{tag}
    environment: {{ROUND: '{round}'}}
    command: [sh, -c, 'until test -e /shared/{name}; do sleep 0.3; done; false']
    restart_config: {{delay: 1s}}
    volumes: [{{source: SHARED, target: /shared, readonly: true}}]\n"
            )
        };
        let services = String::from_iter(self.inventory.iter().map(service));
        self.site.services(&format!("services:\n{services}"));
    }

    fn publish(&mut self, tag: u32) {
        self.version += 1;
        self.site.publish(&format!("app:{tag}"), self.version);
    }

    /// Runs a command that may change only one service.
    fn change(&mut self, name: &'static str, command: &str) {
        let before = self.specs();
        self.site.run(&format!("hive {command} --timeout 8"));
        let after = self.specs();
        let changed = changed(&before, &after);
        assert!(
            changed.iter().all(|it| it == name),
            "{command}: {changed:?}"
        );
        if let Some((old, new)) = before.get(name).zip(after.get(name))
            && image(old) != image(new)
        {
            self.left.insert(name, image(old).to_owned());
        }
    }

    /// The details of the creations and updates in the plan.
    fn plan(&self) -> BTreeMap<String, Vec<String>> {
        let (status, text) = self.site.run("hive plan --json --reveal 2>/dev/null");
        assert!([0, 100].contains(&status));
        let plan: Value = serde_json::from_str(&text).unwrap();
        let changes = plan["plan"]["changes"].as_array().unwrap().iter();
        let changes = changes.filter(|it| it["kind"] == "service" && it["action"] != "wait");
        let entry = |it: &Value| {
            let details = serde_json::from_value(it["details"].clone()).unwrap();
            (it["name"].as_str().unwrap().to_owned(), details)
        };
        changes.map(entry).collect()
    }

    fn apply(&mut self, is_interrupted: bool) {
        let (plan, before) = (self.plan(), self.specs());
        let is_revert = |line: &String| line.contains("REVERTS");
        let reverts = plan.values().flatten().any(is_revert);
        let allows = reverts && self.random.bool();
        let mut command = format!(
            "hive apply --yes --timeout 8{}",
            if allows { " --allow-revert" } else { "" }
        );
        if is_interrupted {
            command = format!("timeout {:.1} {command}", 0.5 + self.random.f32() * 2.5);
        }
        let (status, output) = self.site.run(&command);
        let after = self.specs();
        let changed = changed(&before, &after);
        assert!(!reverts || allows || changed.is_empty() && status != 0);
        assert!(!output.contains("did not show"), "nothing ran meanwhile");
        for name in &changed {
            let details = plan.get(name);
            let details =
                details.unwrap_or_else(|| panic!("{name} changed, and was not in the plan"));
            let line = |start: &str| details.iter().find(|line| line.starts_with(start));
            let (old, new) = (before.get(name), &after[name]);
            let environment = |spec: &Value| spec["TaskTemplate"]["ContainerSpec"]["Env"].clone();
            assert_eq!(
                old.map(environment) != Some(environment(new)),
                line("environment.").is_some()
            );
            assert_eq!(
                old.map(image) != Some(image(new)),
                line("image: ").is_some(),
                "the image of {name}"
            );
            if let Some(line) = line("image: ") {
                let shown = line
                    .rsplit("→ ")
                    .next()
                    .unwrap()
                    .trim_start_matches("image: ");
                let (shown, digest) = shown.split_once('@').unwrap_or((shown, ""));
                let digest = digest
                    .trim_start_matches("sha256:")
                    .get(..12)
                    .unwrap_or_default();
                assert!(
                    image(new).starts_with(&format!("{shown}@sha256:{digest}")),
                    "{line}"
                );
                let is_back = self
                    .left
                    .remove(name.as_str())
                    .is_some_and(|left| left == image(new));
                assert!(
                    !is_back || details.iter().any(is_revert),
                    "{name} was reverted unnoticed"
                );
            }
        }
        if status == 0 {
            let is_resumed = |details: &Vec<String>| details.iter().any(|it| it.contains("paused"));
            let planned = plan.iter().filter(|(_, details)| !is_resumed(details));
            assert_eq!(
                BTreeSet::from_iter(planned.map(|(name, _)| name.clone())),
                changed
            );
            assert!(self.plan().values().all(is_resumed));
        }
    }

    fn step(&mut self) {
        let name = NAMES[self.random.usize(..NAMES.len())];
        let (tag, is_defined) = (self.random.u32(1..3), self.inventory.contains_key(name));
        match self.random.u8(..20) {
            0..4 => self.publish(tag),
            4..7 => {
                let service = self.inventory.entry(name).or_insert((tag, 0));
                service.1 += 1;
                if self.random.u8(..3) == 0 && service.0 != tag {
                    service.0 = tag;
                    self.left.remove(name);
                }
                self.write();
            }
            7 => {
                self.failing = self.failing.xor(Some(name));
                let touch = self.failing.map(|name| format!("touch {name}; sleep 1"));
                self.site.ok(&format!(
                    "cd ../../shared; rm -f *; {}",
                    touch.unwrap_or_default()
                ));
            }
            8 if is_defined => self.change(name, &format!("rollback {name}")),
            9 if is_defined => self.change(name, &format!("deploy {name}={tag}")),
            10 if is_defined => self.change(name, &format!("deploy-services -l {name}")),
            11 if is_defined => {
                let before = self.specs();
                let (status, _) = self.site.run(&format!("hive lock --update {name}"));
                assert_eq!(self.specs(), before);
                self.left.retain(|other, _| *other != name || status != 0);
            }
            12 if !self.commits.is_empty() => {
                let index = self.random.usize(..self.commits.len());
                self.inventory = self.commits[index].clone();
                self.site.ok(&format!(
                    "rm -f hive.lock; ! test -e ../{index}.lock || cp ../{index}.lock hive.lock"
                ));
                self.write();
            }
            13 | 14 => self.apply(true),
            _ => {
                self.apply(false);
                let index = self.commits.len();
                self.site.ok(&format!(
                    "! test -e hive.lock || cp hive.lock ../{index}.lock"
                ));
                self.commits.push(self.inventory.clone());
            }
        }
    }
}

#[test]
#[ignore = "suite pins"]
fn only_what_a_plan_or_a_command_names_changes() {
    let number = |name| Some(std::env::var(name).ok()?.parse::<u64>().unwrap());
    let seeds = number("HIVE_SEED").map_or(0..number("HIVE_SEEDS").unwrap_or(3), |it| it..it + 1);
    let Some(site) = Site::start() else { return };
    for seed in seeds {
        println!("HIVE_SEED={seed}");
        site.ok("rm -f hive.lock ../*.lock ../../shared/*");
        let mut model = Model {
            site: &site,
            random: fastrand::Rng::with_seed(seed),
            inventory: [("a", (1, 0)), ("b", (1, 0))].into(),
            commits: Vec::new(),
            version: 0,
            failing: None,
            left: BTreeMap::new(),
        };
        (1..3).for_each(|tag| model.publish(tag));
        model.write();
        model.apply(false);
        (0..STEPS).for_each(|_| model.step());
        let remove = "docker service ls -q | xargs -r docker service rm";
        site.team.stage.sh(0, remove);
    }
}
