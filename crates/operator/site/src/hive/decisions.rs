//! Questions to which no default is right for every stage.
//!
//! They are not errors of the definition, so that `hive status` and `hive ssh` work until they are answered. The commands
//! that install hosts or apply the site refuse the stage.

use super::provider::Provider;
use super::public_addresses;
use super::stage::Stage;
use crate::yaml::fields::Fields;
use crate::yaml::tree::Value;

/// The keys with which hive-builder encrypts disks on AWS.
const DISK_ENCRYPTION: [&str; 3] = [
    "disk_encrypted",
    "repository_disk_encrypted",
    "mirrored_disk_encrypted",
];

/// Something that a stage has to state.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Undecided {
    /// What would happen otherwise.
    pub message: String,
    /// The lines that decide it.
    pub help: String,
}

/// Whether the top level or the stage has `key` in `section`.
pub(super) fn states(levels: [&Fields<'_>; 2], section: &str, key: &str) -> bool {
    let mut entries = (levels.iter()).filter_map(|level| level.entry(section)?.node.get(key));
    entries.any(|entry| !matches!(entry.node.value, Value::Null))
}

/// `levels` are the top level and the stage. `is_on` reads a flag of the stage.
pub(super) fn undecided(
    levels: [&Fields<'_>; 2],
    stage: &Stage,
    owns_cidr: Option<bool>,
    is_on: impl FnMut(&&str) -> bool,
) -> Vec<Undecided> {
    let states_encryption = states(levels, "encryption", "network");
    let all = [
        public_addresses::undecided(stage, owns_cidr, states_encryption),
        managers(levels[1], stage),
        disk_encryption(stage, is_on),
    ];
    all.into_iter().flatten().collect()
}

/// The default stays as it is, since hive-builder's groups depend on it.
fn managers(fields: &Fields<'_>, stage: &Stage) -> Option<Undecided> {
    let repository = stage.repository()?.short_name();
    (stage.hosts.len() == 3 && fields.entry("separate_repository").is_none()).then(|| Undecided {
        message: format!(
            "the three hosts of stage {} would have one manager, whose failure stops the swarm, because {repository} is outside it by default",
            stage.name
        ),
        help: "add `separate_repository: false` to the stage for three managers, or `separate_repository: true` to keep one".into(),
    })
}

/// Azure and Google Cloud encrypt every disk, and local VMs are files on the operator's machine.
fn disk_encryption(stage: &Stage, is_on: impl FnMut(&&str) -> bool) -> Option<Undecided> {
    let instead = match stage.provider {
        Provider::Openstack => "choose a `disk_type` that the cloud encrypts",
        metal if metal.may_be_metal() && stage.options.disk_encryption.is_none() => {
            "add `encryption: {disks: true}` to the stage"
        }
        _ => return None,
    };
    let key = DISK_ENCRYPTION.into_iter().find(is_on)?;
    Some(Undecided {
        message: format!(
            "the disks of stage {} would not be encrypted, because `{key}` applies only to AWS",
            stage.name
        ),
        help: format!("remove `{key}`; to encrypt them, {instead}"),
    })
}
