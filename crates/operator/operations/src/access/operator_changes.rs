//! Who gains or loses access between two lists of operators.

use std::collections::BTreeSet;

use hive_access::operators::Operator;

/// What changes for one operator.
#[derive(Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct OperatorChange {
    pub name: String,
    pub kind: Kind,
    pub details: Vec<String>,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Kind {
    Joins,
    Changes,
    Leaves,
}

fn role(operator: &Operator) -> String {
    match &operator.services[..] {
        [] => operator.role.to_string(),
        services => format!("{} of {}", operator.role, services.join(", ")),
    }
}

fn differences(old: &Operator, new: &Operator) -> Vec<String> {
    let mut details = Vec::new();
    if role(old) != role(new) {
        details.push(format!("role: {} → {}", role(old), role(new)));
    }
    for (verb, these, others) in [("loses", old, new), ("gains", new, old)] {
        for key in these.keys.iter().filter(|key| !others.keys.contains(key)) {
            details.push(format!(
                "{verb} the key …{}",
                &key[key.len().saturating_sub(12)..]
            ));
        }
    }
    details
}

/// The changes, by name.
pub(crate) fn between(old: &[Operator], new: &[Operator]) -> Vec<OperatorChange> {
    let change = |name: &String| {
        let [old, new] = [old, new].map(|all| all.iter().find(|operator| operator.name == *name));
        let (kind, details) = match (old, new) {
            (None, new) => (Kind::Joins, vec![format!("gains access as {}", role(new?))]),
            (Some(old), None) => (Kind::Leaves, vec![format!("loses access as {}", role(old))]),
            (Some(old), Some(new)) => (Kind::Changes, differences(old, new)),
        };
        let name = name.clone();
        (!details.is_empty()).then_some(OperatorChange {
            name,
            kind,
            details,
        })
    };
    let names = BTreeSet::from_iter(old.iter().chain(new).map(|operator| &operator.name));
    names.into_iter().filter_map(change).collect()
}

#[cfg(test)]
mod tests {
    use hive_access::operators::Role;

    use super::*;

    #[test]
    fn each_gain_and_loss_is_named() {
        let operator = |name: &str, role, key: &str| Operator {
            name: name.into(),
            role,
            keys: vec![key.into()],
            services: Vec::new(),
        };
        let alice = operator("alice", Role::Admin, "a");
        let old = [
            alice.clone(),
            operator("bob", Role::Admin, "b"),
            operator("vera", Role::Viewer, "v"),
        ];
        let new = [
            alice,
            operator("bob", Role::Viewer, "c"),
            operator("rita", Role::Admin, "r"),
        ];
        let text =
            |change: &OperatorChange| format!("{}: {}", change.name, change.details.join("; "));
        assert_eq!(
            Vec::from_iter(between(&old, &new).iter().map(text)),
            [
                "bob: role: admin → viewer; loses the key …b; gains the key …c",
                "rita: gains access as admin",
                "vera: loses access as viewer"
            ]
        );
    }
}
