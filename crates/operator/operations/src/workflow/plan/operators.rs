//! Names each operator who gains or loses access.

use std::collections::BTreeSet;

use hive_access::key_list::List;
use hive_inventory::seed::Seed;
use hive_seeds::roster::{Roster, readmission_hint};

use super::{Action, Change, Kind, Plan};
use crate::access::operator_changes;
use crate::error::Result;
use crate::site::phase_context::Context;

/// Compares the inventory with the `running` seeds, which may be newer than the checkout, or else with the roster.
pub fn compare(plan: &mut Plan, context: &Context<'_>, running: &[Seed]) -> Result<()> {
    let roster = Roster::load(&context.private)?.unwrap_or_default();
    let listed = |seed| List::of_seed(seed).map_or(Vec::new(), |list| list.operators());
    let lists = match running {
        [] => vec![roster.operators().to_vec()],
        seeds => seeds.iter().map(listed).collect(),
    };
    let returning = roster.returning(context.stage);
    for name in &returning {
        let cause = "would get back access that was taken away".to_owned();
        let details = [cause, format!("fix: {}", readmission_hint(name))];
        plan.changes
            .push(Change::new(Action::Blocked, Kind::Operator, name).with(details));
    }
    let changes =
        (lists.iter()).flat_map(|old| operator_changes::between(old, &context.stage.operators));
    for change in BTreeSet::from_iter(changes) {
        let action = match change.kind {
            _ if returning.contains(&change.name) => continue,
            operator_changes::Kind::Joins => Action::Create,
            operator_changes::Kind::Changes => Action::Update,
            operator_changes::Kind::Leaves => Action::Remove,
        };
        plan.changes
            .push(Change::new(action, Kind::Operator, change.name).with(change.details));
    }
    Ok(())
}
