//! Damaged file systems, and the other errors that `hived` reports.

use hive_inventory::volumes::{Cause, VolumesReport};

use super::Case;
use super::findings::{Finding, Situation, Step, part};

/// Unambiguous phrases of the kernel and e2fsck(8), for messages without a [`Cause`].
const DAMAGE: [&str; 2] = ["structure needs cleaning", "unexpected inconsistency"];

/// A file system that must be repaired before it can be mounted.
pub(super) fn file_system(case: &Case<'_>) -> Option<Finding> {
    let mut reports = case.reports.iter();
    let (host, volume, message) = reports.find_map(|(host, volume)| {
        let message = [&volume.trouble, &volume.waiting_for];
        let message = message.into_iter().flatten();
        let damaged = |text: &&String| {
            let text = text.to_lowercase();
            Cause::of(&text) == Some(Cause::FileSystemDamaged)
                || DAMAGE.iter().any(|word| text.contains(word))
        };
        Some((*host, *volume, message.into_iter().find(damaged)?))
    })?;
    let device = format!("/dev/drbd{}", volume.minor);
    let repair: &[&str] = match volume.file_system.as_str() {
        "xfs" => &["xfs_repair", &device],
        _ => &["e2fsck", "-f", &device],
    };
    // One command, since hived demotes a primary whose device is not open. The host's shell reads the `&&`.
    let promote = ["drbdadm", "primary", case.name, "'&&'", "sudo"];
    let what = format!("its file system needs repair; {host} reports: {message}");
    Some(
        Finding::of(Situation::FileSystemDamaged, case.name, &[host], what)
            .steps(vec![
                Step::on(host, &[&promote, repair].concat()),
                Step::on(host, &["drbdadm", "secondary", case.name]),
            ])
            .advice(
                "stop its service first (`hive deploy-services -D -l SERVICE`) and have a \
             backup: data that cannot be repaired is lost",
            ),
    )
}

/// The errors that no other finding explains.
pub(super) fn others(case: &Case<'_>, explained: &[String]) -> Vec<Finding> {
    let reports = case.reports.iter();
    let open = reports.filter(|(host, _)| !explained.contains(&part(case.name, host)));
    open.filter_map(|(host, volume)| {
        let trouble = volume.trouble.as_ref()?;
        let what = format!("{host} says: {trouble}");
        Some(Finding::of(Situation::Other, case.name, &[host], what))
    })
    .collect()
}

/// The errors that affect all volumes of a host.
pub(super) fn faults(host: &str, report: &VolumesReport) -> Vec<Finding> {
    let finding = |fault: &String| {
        let mut finding = Finding::of(Situation::Other, "", &[host], fault.clone());
        finding.volume = None;
        finding
    };
    report.faults.iter().map(finding).collect()
}

#[cfg(test)]
mod tests {
    use super::super::examine;
    use super::super::findings::text;
    use super::*;
    use crate::status::tests::pair;

    #[test]
    fn damage_is_recognised_by_the_words_of_mount_and_check() {
        let mut reports = pair();
        let second = reports.get_mut("h1").unwrap().as_mut().unwrap();
        let volume = second.volumes.get_mut("data").unwrap();
        volume.trouble = Some("mount failed: Structure needs cleaning".into());
        let found = examine(&reports, None);
        assert_eq!(found.len(), 1, "{found:?}");
        assert_eq!(found[0].situation, Situation::FileSystemDamaged);
        assert!(!found[0].safe);
        assert_eq!(
            found[0].steps[0].command(),
            "hive ssh -t h1 -- sudo drbdadm primary data '&&' sudo xfs_repair /dev/drbd1"
        );
        let volume = reports.get_mut("h1").unwrap().as_mut().unwrap();
        volume.volumes.get_mut("data").unwrap().file_system = "ext4".into();
        let found = examine(&reports, None);
        assert_eq!(
            found[0].steps[0].command(),
            "hive ssh -t h1 -- sudo drbdadm primary data '&&' sudo e2fsck -f /dev/drbd1"
        );
    }

    #[test]
    fn all_else_is_told_as_it_is() {
        let mut reports = pair();
        let first = reports.get_mut("h0").unwrap().as_mut().unwrap();
        first.faults.push("no majority of managers".into());
        first.volumes.get_mut("data").unwrap().trouble = Some("something else".into());
        let found = examine(&reports, None);
        assert_eq!(
            text(&found),
            "volume data: h0 says: something else\nh0: no majority of managers\n"
        );
    }

    #[test]
    fn an_invalid_argument_is_damage_only_if_the_host_classified_it() {
        for (trouble, situation) in [
            ("lvcreate: Invalid argument".to_owned(), Situation::Other),
            ("e2fsck is not installed".to_owned(), Situation::Other),
            (
                Cause::FileSystemDamaged.message("Invalid argument"),
                Situation::FileSystemDamaged,
            ),
        ] {
            let mut reports = pair();
            let second = reports.get_mut("h1").unwrap().as_mut().unwrap();
            second.volumes.get_mut("data").unwrap().trouble = Some(trouble);
            assert_eq!(examine(&reports, None)[0].situation, situation);
        }
    }
}
