//! The subnets that hive chose for a stage whose definition has none.

use crate::yaml::tree::{Entry, Node, Value, child, set};
use crate::{Injected, StageName, Subnet};

/// The keys with which a definition decides its own addresses.
const EXPLICIT: [&str; 3] = ["subnets", "ip_address_list", "existing_network"];

impl Injected {
    /// Reads the stage as if it listed these `subnets`, unless its definition decides its addresses.
    #[must_use]
    pub fn with_default_subnets(mut self, stage: StageName, subnets: Vec<Subnet>) -> Self {
        self.default_subnets.insert(stage, subnets);
        self
    }
}

/// Adds them before the definition is read, so that templates see the hosts' addresses.
pub(crate) fn add(mut definition: Node, injected: &Injected) -> Node {
    for (name, subnets) in &injected.default_subnets {
        if let Some(stage) =
            child(&mut definition, "stages").and_then(|all| child(all, name.name()))
            && !subnets.is_empty()
            && EXPLICIT.iter().all(|key| stage.get(key).is_none())
        {
            let items = subnets.iter().map(|subnet| item(subnet, stage)).collect();
            set(stage, "subnets", Some(Value::List(items)));
        }
    }
    definition
}

fn item(subnet: &Subnet, stage: &Node) -> Node {
    let place = stage.place;
    let keys = [
        ("name", Some(subnet.name.clone())),
        ("cidr", Some(subnet.cidr.to_string())),
        ("available_zone", subnet.available_zone.clone()),
    ];
    let entry = |(key, text): (&str, Option<String>)| {
        let value = Value::Text(text?);
        Some(Entry {
            key: key.into(),
            place,
            node: Node { value, place },
        })
    };
    let value = Value::Map(keys.into_iter().filter_map(entry).collect());
    Node { value, place }
}
