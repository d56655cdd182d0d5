//! Joins the rosters of two branches, so that neither side's admissions or removals are forgotten.

use hive_access::operators::{Operator, Role};
use hive_site::Stage;

use super::{Roster, keys};
use crate::context_folder::ContextFolder;
use crate::error::Result;
use crate::rotation;

/// What a roster says of a key. Only a readmission leads back to an earlier variant.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Standing {
    Unknown,
    Listed,
    Admin,
    Demoted,
    Removed,
}

impl Roster {
    fn owner(&self, key: &String) -> Option<&Operator> {
        let mut operators = self.operators.iter();
        operators.find(|operator| operator.keys.contains(key))
    }

    /// Of two rosters, the one with the greater value knows more about the key.
    fn standing(&self, key: &String) -> (u64, Standing) {
        let standing = match self.owner(key).map(|operator| operator.role) {
            _ if self.removed_keys.contains_key(key) => Standing::Removed,
            _ if self.demoted_keys.contains_key(key) => Standing::Demoted,
            Some(Role::Admin) => Standing::Admin,
            Some(_) => Standing::Listed,
            None => Standing::Unknown,
        };
        (self.readmissions.get(key).copied().unwrap_or(0), standing)
    }

    /// Replaces what it says of `key` with what `other` says.
    fn adopt(&mut self, other: &Self, key: &String) {
        for operator in &mut self.operators {
            operator.keys.retain(|listed| listed != key);
        }
        self.operators.retain(|operator| !operator.keys.is_empty());
        self.operators
            .extend(other.owner(key).map(|owner| Operator {
                keys: vec![key.clone()],
                ..owner.clone()
            }));
        for (ours, theirs) in [
            (&mut self.removed_keys, &other.removed_keys),
            (&mut self.demoted_keys, &other.demoted_keys),
        ] {
            ours.remove(key);
            ours.extend(theirs.get(key).map(|name| (key.clone(), name.clone())));
        }
        if let Some(count) = other.readmissions.get(key) {
            self.readmissions.insert(key.clone(), *count);
        }
    }

    /// Adds what the `others` know to the stored roster. Returns whether that changed it.
    pub(crate) fn merge(context: &ContextFolder, stage: &Stage, others: &[Self]) -> Result<bool> {
        let Some(stored) = Self::load(context)? else {
            return Ok(false);
        };
        let (mut merged, mut is_exposed) = (stored.clone(), false);
        for other in others {
            let listed = keys(&other.operators, Role::Viewer);
            for (key, name) in listed.iter().chain(&other.removed_keys) {
                let (ours, theirs) = (merged.standing(key), other.standing(key));
                if theirs <= ours {
                    continue;
                }
                merged.adopt(other, key);
                // Either side may have encrypted keys that are still in use to a former administrator.
                let was_admin = ours.1 == Standing::Admin || other.former_admins.contains(name);
                if was_admin && theirs.1 != Standing::Admin {
                    merged.former_admins.insert(name.clone());
                    is_exposed = true;
                }
            }
        }
        if merged == stored {
            return Ok(false);
        }
        if is_exposed {
            merged.expose(context, stage)?;
        }
        rotation::set_revision(context, rotation::revision(context)? + 1)?;
        merged.save(context)?;
        Ok(true)
    }
}
