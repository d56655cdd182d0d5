//! DRBD's programs, package `drbd-utils`. `drbdadm` starts its counterpart for 8.4 by itself where that
//! module is loaded, but not all of its options are known to both: what is written here, both take.

use crate::Program;

fn drbdadm() -> Program {
    Program::new("drbdadm").package("drbd-utils")
}

/// Whose meta data are made.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum MetaData {
    /// DRBD 8.4, which has one peer.
    V84,
    /// DRBD 9, with room for so many peers; `drbdadm` itself would make room for those of today.
    V9 {
        /// 1 to 31.
        peers: u8,
    },
}

/// Writes meta data over whatever is there.
pub fn create_meta_data(resource: &str, kind: MetaData) -> Program {
    let program = drbdadm().args(["create-md", "--force"]);
    match kind {
        MetaData::V84 => program.arg(resource),
        MetaData::V9 { peers } => program.arg(format!("--max-peers={peers}")).arg(resource),
    }
}

/// [`create_meta_data`] for a DRBD 8.4 replica without a peer. Until it has met one, DRBD would split all I/O into 4 KiB.
pub fn create_single_meta_data(resource: &str) -> Program {
    drbdadm().args([
        "--",
        "--force",
        "--peer-max-bio-size=1M",
        "create-md",
        resource,
    ])
}

/// Suspends I/O while no disk has the data. [`adjust`] cannot apply that option to a DRBD 8.4 resource without a peer.
pub fn suspend_without_data(resource: &str) -> Program {
    drbdadm().args([
        "--",
        "--on-no-data-accessible=suspend-io",
        "resource-options",
        resource,
    ])
}

/// Makes the kernel's resource what its file says: up, attached, connected.
pub fn adjust(resource: &str) -> Program {
    drbdadm().args(["adjust", resource])
}

/// Creates a DRBD 8.4 resource and its device, for [`attach`].
pub fn create_device(resource: &str, minor: u8) -> [Program; 2] {
    let drbdsetup = |command| Program::new("drbdsetup").args([command, resource]);
    let new_minor = drbdsetup("new-minor").args([&minor.to_string(), "0"]);
    [drbdsetup("new-resource"), new_minor]
}

/// Attaches the disk without connecting.
pub fn attach(resource: &str) -> Program {
    drbdadm().args(["attach", resource])
}

/// Detaches the disk without writing to it.
pub fn force_detach(resource: &str) -> Program {
    drbdadm().args(["--", "--force", "detach", resource])
}

/// Drops the connection as a network failure would.
pub fn force_disconnect(resource: &str) -> Program {
    drbdadm().args(["--", "--force", "disconnect", resource])
}

/// Resumes suspended I/O. It fails if no disk is attached or connected.
pub fn resume_io(resource: &str) -> Program {
    drbdadm().args(["resume-io", resource])
}

/// Pauses resyncs until [`resume_sync`].
pub fn pause_sync(resource: &str) -> Program {
    drbdadm().args(["pause-sync", resource])
}

/// Undoes [`pause_sync`].
pub fn resume_sync(resource: &str) -> Program {
    drbdadm().args(["resume-sync", resource])
}

/// Starts an online verify, where the last one was interrupted. Only DRBD 9 takes a peer.
pub fn verify(resource: &str, peer: Option<&str>) -> Program {
    drbdadm().arg("verify").arg(connection(resource, peer))
}

/// Stops a running online verify, by moving its end before its position. It fails on the host that did not start it.
pub fn stop_verify(resource: &str, peer: Option<&str>) -> Program {
    let program = drbdadm().args(["--", "--stop=0", "verify"]);
    program.arg(connection(resource, peer))
}

fn connection(resource: &str, peer: Option<&str>) -> String {
    peer.map_or(resource.to_owned(), |peer| format!("{resource}:{peer}"))
}

/// Takes it into use.
pub fn primary(resource: &str) -> Program {
    drbdadm().args(["primary", resource])
}

/// Lets go of it.
pub fn secondary(resource: &str) -> Program {
    drbdadm().args(["secondary", resource])
}

/// Takes it down.
pub fn down(resource: &str) -> Program {
    drbdadm().args(["down", resource])
}

/// Connects; where this host's data and a peer's went different ways, the peer's are kept.
pub fn connect_and_discard(resource: &str) -> Program {
    drbdadm().args(["--", "--discard-my-data", "connect", resource])
}

/// Cuts the connection to one peer, with DRBD 9.
pub fn disconnect_from(resource: &str, peer: &str) -> Program {
    drbdadm()
        .arg("disconnect")
        .arg(format!("{resource}:{peer}"))
}

/// Makes the connection to one peer, with DRBD 9.
pub fn connect_to(resource: &str, peer: &str) -> Program {
    drbdadm().arg("connect").arg(format!("{resource}:{peer}"))
}

/// Gives this host's copy the blocks of a peer's that are marked as different, with DRBD 9. The peer is named by its
/// node id.
pub fn fill_marked(minor: u8, peer: u8) -> Program {
    Program::new("drbdsetup")
        .args(["invalidate", "--reset-bitmap=no"])
        .arg(format!("--sync-from-peer-node-id={peer}"))
        .arg(minor.to_string())
}

/// Gives a peer's copy the blocks of this host's that are marked as different, with DRBD 9. The peer is named by its node
/// id.
pub fn give_marked(resource: &str, peer: u8) -> Program {
    Program::new("drbdsetup")
        .args(["invalidate-remote", resource])
        .arg(peer.to_string())
        .args(["0", "--reset-bitmap=no"])
}

/// Forgets a host that takes part no more, with DRBD 9: its vote, and what its copy lacks. One that is forgotten already is
/// no error. It is named by its node id.
pub fn forget_peer(resource: &str, peer: u8) -> Program {
    Program::new("drbdsetup")
        .args(["forget-peer", resource])
        .arg(peer.to_string())
}

/// Gives all connected copies, which must be just created, their first generation, without a resync.
pub fn mint(resource: &str) -> Program {
    drbdadm()
        .args(["--", "--clear-bitmap", "new-current-uuid"])
        .arg(format!("{resource}/0"))
}

/// Takes what the logical volumes grew by, which is zero on all hosts, without a resync.
pub fn resize_assuming_clean(resource: &str) -> Program {
    drbdadm().args(["--", "--assume-clean", "resize", resource])
}

/// Grows a DRBD 8.4 device that has no peer to the size of its disk.
pub fn resize_single(resource: &str) -> Program {
    drbdadm().args(["--", "--assume-peer-has-space", "resize", resource])
}

/// Prints a line for each change of any resource, until it is ended.
pub fn events() -> Program {
    Program::new("drbdsetup")
        .package("drbd-utils")
        .args(["events2", "all"])
}

fn drbdmeta_84(minor: u8, device: &str) -> Program {
    Program::new("drbdmeta").package("drbd-utils").args([
        "--force",
        &minor.to_string(),
        "v08",
        device,
        "internal",
    ])
}

/// Prints the generation identifiers of a detached DRBD 8.4 replica, for [`is_consistent`].
pub fn generation_identifiers(minor: u8, device: &str) -> Program {
    drbdmeta_84(minor, device).arg("get-gi")
}

/// Whether the output of [`generation_identifiers`] has the consistency flag, which follows four UUIDs.
pub fn is_consistent(identifiers: &str) -> bool {
    identifiers.trim().split(':').nth(4) == Some("1")
}

/// Prints the generation identifiers of an attached DRBD 8.4 replica.
pub fn attached_identifiers(resource: &str) -> Program {
    drbdadm().args(["get-gi", resource])
}

/// The current UUID in those identifiers, if the replica began it without its peer. It has a bitmap UUID then.
pub fn own_generation(identifiers: &str) -> Option<u64> {
    let mut uuids = (identifiers.trim().split(':')).map(|uuid| u64::from_str_radix(uuid, 16).ok());
    // The lowest bit means primary.
    let (current, bitmap) = (uuids.next()?? & !1, uuids.next()?? & !1);
    (bitmap != 0).then_some(current)
}

/// The lowest bit means primary, and small numbers mean a new replica.
fn valid_uuid(number: u64) -> u64 {
    (number | 1 << 62) & !1
}

/// DRBD 8.4's metadata for a device of `bytes` whose data has `uuid`, in the format of `drbdmeta dump-md`. A replica that
/// `is_ahead` is up to date and tracks its writes since `uuid`; the other is outdated.
///
/// `set-gi` cannot write the size, and attaching a replica without one marks all of its blocks as out of sync.
pub fn shared_metadata(uuid: u64, bytes: u64, is_ahead: bool) -> String {
    const CONSISTENT_AND_CLEAN: u32 = 0x81;
    const UP_TO_DATE_AND_PEER_OUTDATED: u32 = 0x30;
    let (uuid, sectors) = (valid_uuid(uuid), bytes / 512);
    let (current, bitmap, flags) = match is_ahead {
        true => (
            uuid ^ 0x5a5a_5a5a,
            uuid,
            CONSISTENT_AND_CLEAN | UP_TO_DATE_AND_PEER_OUTDATED,
        ),
        false => (uuid, 0, CONSISTENT_AND_CLEAN),
    };
    format!(
        "version \"v08\";\nuuid {{ {current:#018X}; {bitmap:#018X}; {0:#018X}; {0:#018X}; flags {flags:#010X}; }}\n\
         la-size-sect {sectors};\nbm-byte-per-bit 4096;\ndevice-uuid {0:#018X};\nla-peer-max-bio-size 1048576;\n\
         al-stripes 1;\nal-stripe-size-4k 8;\nbm {{ }}\n",
        0
    )
}

/// Writes the [`shared_metadata`] in a regular file over new metadata. It does not clear the bitmap.
pub fn restore_metadata(minor: u8, device: &str, file: &std::path::Path) -> Program {
    drbdmeta_84(minor, device).arg("restore-md").arg(file)
}

/// Marks a detached DRBD 8.4 replica as up to date and its peer as outdated, with `uuid` and no history.
pub fn declare_up_to_date(minor: u8, device: &str, uuid: u64) -> Program {
    let uuid = valid_uuid(uuid);
    drbdmeta_84(minor, device)
        .arg("set-gi")
        .arg(format!("{uuid:016X}:0:0:0:1:1:0:0:0:1:0"))
}

/// All resources of DRBD 9 as JSON.
pub fn status() -> Program {
    Program::new("drbdsetup")
        .package("drbd-utils")
        .args(["status", "--json"])
}

#[cfg(test)]
mod tests {
    use std::fs;
    use std::path::{Path, PathBuf};

    use super::*;

    const NINE: &str = r#"resource web {
        on h0 { node-id 0; address 127.0.0.1:7001; volume 0 { device minor 1; disk /dev/vg/web; meta-disk internal; } }
        on h1 { node-id 1; address 127.0.0.2:7001; volume 0 { device minor 1; disk /dev/vg/web; meta-disk internal; } }
        connection-mesh { hosts h0 h1; }
    }"#;

    /// What `drbdadm` of one generation would do.
    fn dry_run(adm: &Path, file: &Path, program: &Program) -> String {
        let command = program.command();
        let script =
            "hostname h0 && adm=$0 && file=$1 && shift && exec \"$adm\" -c \"$file\" -d \"$@\"";
        Program::new("unshare")
            .args(["--uts", "sh", "-c", script])
            .arg(adm)
            .arg(file)
            .args(command.get_args())
            .text()
            .unwrap()
    }

    fn find(places: [&str; 2]) -> Option<PathBuf> {
        let given = std::env::var_os("HIVE_DRBD_UTILS").map(PathBuf::from);
        let root = given.unwrap_or_else(|| "/".into());
        let mut places = places.iter().map(|place| root.join(place));
        places.find(|path| path.exists())
    }

    #[test]
    fn both_generations_take_what_is_written_here() {
        let root = Program::new("id").arg("-u").text().unwrap().trim() == "0";
        let nine = find(["usr/sbin/drbdadm", "sbin/drbdadm"]);
        let eight = find(["usr/lib/drbd/drbdadm-84", "lib/drbd/drbdadm-84"]);
        let (Some(nine), Some(eight), true) = (nine, eight, root) else {
            hive_testkit::skip("drbd-utils is missing, or root, for a host name of its own");
            return;
        };
        let folder = std::env::temp_dir().join(format!("hive-drbd-{}", std::process::id()));
        fs::create_dir_all(&folder).unwrap();
        let (file_9, file_84) = (folder.join("9.res"), folder.join("84.res"));
        fs::write(&file_9, NINE).unwrap();
        let text = NINE.replace("node-id 0;", "").replace("node-id 1;", "");
        fs::write(
            &file_84,
            text.replace("connection-mesh { hosts h0 h1; }", ""),
        )
        .unwrap();
        let both = |program: Program, words: [&str; 2]| {
            let told = [
                dry_run(&nine, &file_9, &program),
                dry_run(&eight, &file_84, &program),
            ];
            for (told, words) in told.iter().zip(words) {
                assert!(told.contains(words), "{program}: {told}");
            }
        };
        both(
            adjust("web"),
            ["attach 1 /dev/vg/web", "attach 1 /dev/vg/web"],
        );
        both(primary("web"), ["primary web", "primary 1"]);
        both(secondary("web"), ["secondary web", "secondary 1"]);
        both(down("web"), ["down web", "down web"]);
        let discard = "--discard-my-data";
        both(connect_and_discard("web"), [discard, discard]);
        for (program, verb) in [
            (disconnect_from("web", "h1"), "disconnect web 1"),
            (connect_to("web", "h1"), "connect web 1"),
        ] {
            let told = dry_run(&nine, &file_9, &program);
            assert!(told.contains(verb), "{program}: {told}");
        }
        let clear = "new-current-uuid 1 --clear-bitmap";
        both(mint("web"), [clear, clear]);
        let resize = "resize 1 --assume-clean";
        both(resize_assuming_clean("web"), [resize, resize]);
        let made = create_meta_data("web", MetaData::V9 { peers: 7 });
        let told = dry_run(&nine, &file_9, &made);
        assert!(told.contains("internal create-md 7 --force"), "{told}");
        let told = dry_run(&eight, &file_84, &create_meta_data("web", MetaData::V84));
        assert!(
            told.contains("v08 /dev/vg/web internal create-md"),
            "{told}"
        );
        let pair = fs::read_to_string(&file_84).unwrap();
        let single = pair.lines().filter(|line| !line.contains("on h1"));
        fs::write(&file_84, Vec::from_iter(single).join("\n")).unwrap();
        for (program, option) in [
            (create_single_meta_data("web"), "--peer-max-bio-size=1M"),
            (
                suspend_without_data("web"),
                "resource-options web --on-no-data-accessible",
            ),
            (resize_single("web"), "resize 1 --assume-peer-has-space"),
        ] {
            let told = dry_run(&eight, &file_84, &program);
            assert!(told.contains(option), "{program}: {told}");
        }
        fs::remove_dir_all(&folder).unwrap();
    }

    #[test]
    fn drbdmeta_declares_a_replica_up_to_date() {
        let root = Program::new("id").arg("-u").text().unwrap().trim() == "0";
        if !root || find(["usr/sbin/drbdmeta", "sbin/drbdmeta"]).is_none() {
            hive_testkit::skip("drbd-utils is missing, or root, for drbdmeta's lock file");
            return;
        }
        let path = std::env::temp_dir().join(format!("hive-drbdmeta-{}", std::process::id()));
        fs::File::create(&path).unwrap().set_len(16 << 20).unwrap();
        let device = path.to_str().unwrap();
        drbdmeta_84(251, device).arg("create-md").output().unwrap();
        let identifiers = || generation_identifiers(251, device).text().unwrap();
        assert!(!is_consistent(&identifiers()));
        declare_up_to_date(251, device, 0xab).output().unwrap();
        let declared = identifiers();
        assert!(is_consistent(&declared));
        assert!(declared.starts_with("40000000000000AA:0000000000000000:"));
        let state = drbdmeta_84(251, device).arg("dstate").text().unwrap();
        assert!(state.starts_with("UpToDate"), "{state}");

        let (dump, run) = (path.with_extension("dump"), |it| {
            drbdmeta_84(251, device).arg(it).text().unwrap()
        });
        for (is_ahead, state, uuids) in [
            (true, "UpToDate", "400000005A5A5AF0:40000000000000AA:"),
            (false, "Outdated", "40000000000000AA:0000000000000000:"),
        ] {
            fs::write(&path, vec![0xff; 16 << 20]).unwrap();
            fs::write(&dump, shared_metadata(0xab, 15 << 20, is_ahead)).unwrap();
            run("create-md");
            restore_metadata(251, device, &dump).output().unwrap();
            assert!(identifiers().starts_with(uuids) && run("dstate").starts_with(state));
            let written = run("dump-md");
            assert!(
                written.contains("la-size-sect 30720;") && written.contains("bits-set 0;"),
                "{written}"
            );
        }
        fs::remove_file(dump).unwrap();
        fs::remove_file(path).unwrap();
    }

    #[test]
    fn commands_read_as_a_person_would_write_them() {
        let made = create_meta_data("web", MetaData::V9 { peers: 7 });
        assert_eq!(
            made.to_string(),
            "drbdadm create-md --force --max-peers=7 web"
        );
        assert_eq!(
            mint("web").to_string(),
            "drbdadm -- --clear-bitmap new-current-uuid web/0"
        );
    }
}
