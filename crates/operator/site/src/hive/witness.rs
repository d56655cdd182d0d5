//! `witness`: a manager that runs no services and has no replicas.

use hive_inventory::seed::WITNESS;

use super::host::Host;
use super::layout::Layout;
use super::stage::Stage;
use crate::yaml::fields::Fields;
use crate::yaml::report::Report;

/// Checks the layout, given the positions that may be managers.
pub(super) fn check(
    fields: &Fields<'_>,
    layout: &Layout,
    managers: &[usize],
    report: &mut Report<'_>,
) {
    let Some((entry, witness)) = fields.entry("witness").zip(layout.witness) else {
        return;
    };
    let (place, is_repository) = (entry.node.place, witness == layout.repository);
    if layout.retired.contains(&witness) {
        report.error(
            place,
            "the witness is retired",
            "name another host, or remove `witness`",
        );
    } else if is_repository && layout.separate {
        report.error(
            place,
            "a separate repository host is outside the swarm, so it cannot be the witness",
            "add `separate_repository: false`",
        );
    } else if is_repository && fields.entry("repository_host").is_none() {
        report.error(
            place,
            "as the last host, the witness would also keep the images, backups and logs",
            "set `repository_host` to a server, or to the witness if its disk is large enough",
        );
    } else if layout.nodes().count() == 1 {
        report.error(
            place,
            "the witness is the only swarm node",
            "add two servers, or remove `witness`",
        );
    } else if !managers.contains(&witness) {
        report.error(
            place,
            "`number_of_managers` excludes the witness",
            "remove `number_of_managers`",
        );
    } else if ![3, 5, 7].contains(&managers.len()) {
        // Not an error, since replacing a server can pass through this state.
        report.warn(
            place,
            format!(
                "the witness has no vote among {} possible managers",
                managers.len()
            ),
            "use it with two, four or six servers",
        );
    }
}

impl Stage {
    /// The host that `witness` names.
    pub fn witness(&self) -> Option<&Host> {
        self.hosts
            .iter()
            .find(|host| Some(host.index) == self.witness)
    }

    /// Whether the definition names the repository host, which is otherwise the last one.
    pub fn names_repository(&self) -> bool {
        self.names_repository
    }

    /// The swarm nodes other than the witness.
    pub fn service_nodes(&self) -> impl Iterator<Item = &Host> + Clone {
        self.hosts
            .iter()
            .filter(|host| host.is_hive() && Some(host.index) != self.witness)
    }

    /// The groups of a host that become its node labels.
    pub fn node_labels(&self, host: &Host) -> Vec<&'static str> {
        let mut labels = host.groups(self.name);
        labels.extend((Some(host.index) == self.witness).then_some(WITNESS));
        labels
    }
}
