use super::*;
use crate::operators::Role;

const KEYS: [&str; 7] = ["K0", "K1", "K2", "STAYS", "LEAVES", "JOINS", "THIEF"];

/// A stage whose admin key is `K0`, `K1` and `K2` in turn, with a seed key for each.
struct Stage([SigningKey; 3]);

impl Stage {
    fn new() -> Self {
        Self([(); 3].map(|()| SigningKey::generate().unwrap().0))
    }

    /// The list that accepts the admin keys `first..=last`, signed by that seed key.
    fn list(&self, first: usize, last: usize, signer: usize) -> List {
        let other = if last == 0 { "LEAVES" } else { "JOINS" };
        let operators = ["STAYS", other].map(|key| Operator {
            name: key.to_lowercase(),
            role: Role::Admin,
            keys: vec![format!("ssh-ed25519 -{key}-")],
            services: Vec::new(),
        });
        let next = |n: usize| successor(&self.0[n], &self.0[n + 1].verifying_key());
        let keys = StageKeys {
            revision: last as u64,
            shared: Vec::from_iter((first..=last).map(|n| format!("ssh-ed25519 -K{n}- admin"))),
            revoked: Vec::from_iter((0..first).map(|n| format!("-K{n}-"))),
            successors: Vec::from_iter((0..signer).map(next)),
        };
        List::new(&operators, keys, &self.0[signer])
    }
}

struct Host(tempfile::TempDir);

impl Host {
    fn new(list: &List) -> Self {
        let host = Self(tempfile::tempdir().unwrap());
        host.boot(list);
        host
    }

    /// Writes the files of a seed with this list, and runs what precedes sshd.
    fn boot(&self, list: &List) {
        let text = r#"{"version":2,"site":"s","stage":"private","host":"h",
            "identity":{"certificate":"","key":"","authority":""}}"#;
        let mut seed = Seed::from_json(text).unwrap();
        let mut policy = seed.key_policy();
        policy.revision = list.keys.revision;
        policy.revoked_admin_keys.clone_from(&list.keys.revoked);
        seed.identity.as_mut().unwrap().set_policy(&policy);
        seed.admin_keys = [list.keys.shared.clone(), list.clone().into_lines()].concat();
        assert_eq!(List::of_seed(&seed).as_ref(), Some(list));
        for (path, text) in [
            (&RUN_SEED[1..], serde_json::to_string(&seed).unwrap()),
            ("etc/hive/admin", "admin".into()),
            (
                "etc/ssh/authorized_keys.d/admin",
                seed.admin_keys.join("\n"),
            ),
        ] {
            write(&self.0.path().join(path), text.as_bytes()).unwrap();
        }
        update(self.0.path(), None).unwrap();
    }

    fn accepted(&self) -> String {
        let text = fs::read_to_string(authorized_keys_file(self.0.path()).unwrap()).unwrap();
        let keys = KEYS.iter().filter(|key| text.contains(&format!("-{key}-")));
        Vec::from_iter(keys.copied()).join(" ")
    }

    fn offer(&self, list: &List) -> String {
        follow(self.0.path(), Some(&serde_json::to_vec(list).unwrap())).unwrap();
        self.accepted()
    }
}

#[test]
fn a_host_follows_rotations_from_any_step_to_any_later_one() {
    let stage = Stage::new();
    let steps = [
        (stage.list(0, 0, 0), "K0"),
        (stage.list(0, 1, 0), "K0 K1"),
        (stage.list(0, 1, 1), "K0 K1"),
        (stage.list(1, 1, 1), "K1"),
        (stage.list(1, 2, 1), "K1 K2"),
        (stage.list(2, 2, 2), "K2"),
    ];
    for (at, (own, _)) in steps.iter().enumerate() {
        let stepwise = Host::new(own);
        for (later, (list, shared)) in steps.iter().enumerate().skip(at + 1) {
            let expected = format!("{shared} STAYS{}", if at > 0 { " JOINS" } else { "" });
            for host in [&stepwise, &Host::new(own)] {
                assert_eq!(host.offer(list), expected, "{at} to {later}");
                host.boot(own);
                assert_eq!(host.accepted(), expected, "{at} to {later}, after a boot");
                assert_eq!(host.offer(&steps[later - 1].0), expected);
            }
        }
    }
}

#[test]
fn a_newer_seed_overrides_what_was_learned() {
    let stage = Stage::new();
    let host = Host::new(&stage.list(0, 0, 0));
    assert_eq!(host.offer(&stage.list(0, 1, 0)), "K0 K1 STAYS");
    host.boot(&stage.list(1, 1, 1));
    assert_eq!(host.accepted(), "K1 STAYS JOINS");
}

#[test]
fn altered_lists_and_those_of_other_or_replaced_keys_are_ignored() {
    let (stage, other) = (Stage::new(), Stage::new());
    let host = Host::new(&stage.list(0, 0, 0));
    let mut altered = stage.list(1, 1, 1);
    altered.keys.shared.push("ssh-ed25519 -THIEF-".into());
    let mut other_signer = stage.list(1, 1, 1);
    other_signer.signer = other.0[0].verifying_key().to_text();
    for list in [&altered, &other_signer, &other.list(1, 1, 1)] {
        assert_eq!(host.offer(list), "K0 STAYS LEAVES");
    }
    assert_eq!(follow(host.0.path(), Some(b"\x15\x03")).unwrap(), None);

    assert_eq!(host.offer(&stage.list(1, 1, 1)), "K1 STAYS");
    let mut keys = altered.keys;
    keys.revision = 9;
    keys.successors.clear();
    let by_old_key = List::new(&[], keys.clone(), &stage.0[0]);
    keys.successors = vec![successor(&stage.0[0], &other.0[0].verifying_key())];
    for list in [by_old_key, List::new(&[], keys, &other.0[0])] {
        assert_eq!(host.offer(&list), "K1 STAYS");
    }
}
