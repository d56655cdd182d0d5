use serde_json::{Value, json};

use super::*;

/// One step: `ACTION KIND NAME [HOST]`, and changes as `PATH|OLD|NEW`.
fn plan(head: &str, changes: &[&str]) -> Plan {
    let words = Vec::from_iter(head.split(' '));
    let change = |text: &&str| {
        let parts = Vec::from_iter(
            text.split('|')
                .map(|it| Some(it).filter(|_| !it.is_empty())),
        );
        json!({"path": parts[0], "old": parts[1], "new": parts[2]})
    };
    let (action, force) = match words[0] {
        "restart" => ("update", json!("another image")),
        action => (action, Value::Null),
    };
    let changes = Vec::from_iter(changes.iter().map(change));
    let step = json!({"action": action, "kind": words[1], "name": words[2], "host": words.get(3),
        "changes": changes, "force": force, "why": ""});
    serde_json::from_value(json!({"version": 1, "leftovers": [], "steps": [step]})).unwrap()
}

fn approving(plan: &Plan) -> Approval {
    let mut approval = Approval::default();
    approval.add(plan);
    approval
}

#[test]
fn a_step_covers_only_itself() {
    let mut all = Vec::new();
    for kind in ["network", "volume", "secret", "config", "service"] {
        for name in ["a", "b", "a h1"] {
            all.push(plan(&format!("remove {kind} {name}"), &[]));
            for action in ["create", "update", "recreate"] {
                for change in [
                    "image|x:1|x:2",
                    "image|x:0|x:2",
                    "image|x:1|x:3",
                    "replicas|1|2",
                ] {
                    all.push(plan(&format!("{action} {kind} {name}"), &[change]));
                }
            }
        }
    }
    all.push(plan("restart service a", &[]));
    for shown in &all {
        let approval = approving(shown);
        for sent in &all {
            let is_covered = approval.uncovered(sent).is_empty();
            assert_eq!(is_covered, shown == sent, "{shown:?}\n{sent:?}");
        }
    }
}

#[test]
fn an_update_may_do_less_but_a_creation_may_not() {
    let both = ["replicas||2", "user||db"];
    for (action, is_covered) in [("update", true), ("create", false)] {
        let head = format!("{action} service a");
        let uncovered = approving(&plan(&head, &both)).uncovered(&plan(&head, &both[..1]));
        assert_eq!(uncovered.is_empty(), is_covered);
        let uncovered = approving(&plan(&head, &both[..1])).uncovered(&plan(&head, &both));
        assert_eq!(uncovered, [0]);
    }
}

#[test]
fn a_conditional_image_keeps_its_tag_and_allows_nothing_else() {
    let mut approval = approving(&plan("update service new", &["image|x:1@a|x:2"]));
    approval.unresolved = ["built".into(), "new".into()].into();
    for (head, change, is_covered) in [
        ("update service built", "image|x:1@a|x:1@b", true),
        ("restart service built", "image|x:1@a|x:1", true),
        ("update service built", "image|x:1@a|x:2@b", false),
        ("update service built", "replicas|1|2", false),
        ("create service built", "image||x:1@b", false),
        ("update service other", "image|x:1@a|x:1@b", false),
        ("update service new", "image|x:1@a|x:2@b", true),
        ("update service new", "image|x:3@c|x:2@b", false),
        ("update service new", "image|x:1@a|x:1@b", false),
    ] {
        let uncovered = approval.uncovered(&plan(head, &[change]));
        assert_eq!(uncovered.is_empty(), is_covered, "{head}: {change}");
    }
}

#[test]
fn generated_values_need_not_match() {
    let service = |secret: &str, value: &str| {
        let grant = format!("secrets.key||{secret} 0:0 0444");
        plan(
            "update service a",
            &[&grant, &format!("environment.A||{value}")],
        )
    };
    let mut approval = approving(&service("key-0123abcd", "one"));
    approval.add(&plan("create secret key-0123abcd", &[]));
    approval.add(&plan("remove secret key-00000000", &[]));
    for (sent, is_covered) in [
        (service("key-ffffffff", "two"), true),
        (service("other-ffffffff", "two"), false),
        (plan("create secret key-ffffffff", &[]), true),
        (plan("remove secret key-ffffffff", &[]), false),
    ] {
        assert_eq!(approval.uncovered(&sent).is_empty(), is_covered, "{sent:?}");
    }
}

#[test]
fn a_swarm_that_was_not_compared_gets_only_creations() {
    let mut approval = approving(&plan("create service a", &["replicas||1"]));
    for (creations, expected) in [
        (Creations::Named, [true, false, false, false]),
        (Creations::Any, [true, true, false, false]),
    ] {
        approval.creations = creations;
        let heads = [
            "create service a",
            "create service b",
            "update service a",
            "remove service a",
        ];
        let is_covered = |head| approval.uncovered(&plan(head, &["replicas||2"])).is_empty();
        assert_eq!(heads.map(is_covered), expected);
    }
}
