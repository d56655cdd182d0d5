use std::fs;
use std::path::Path;

use hive_system::Program;

use super::*;
use crate::record::OnNoQuorum;
use crate::sample;

const SECRET: &str = "0123456789abcdef0123456789abcdef";

fn addresses() -> BTreeMap<String, IpAddr> {
    let all = [
        ("p-hive0", "192.168.0.4"),
        ("p-hive1", "192.168.0.5"),
        ("p-hive2", "fd00::6"),
    ];
    all.map(|(host, address)| (host.to_owned(), address.parse().unwrap()))
        .into()
}

/// Compares with a file of `tests/golden`; `HIVE_GOLDEN=1` writes it instead.
fn golden(name: &str, text: &str) {
    let path = Path::new(env!("CARGO_MANIFEST_DIR"))
        .join("tests/golden")
        .join(name);
    if std::env::var_os("HIVE_GOLDEN").is_some() {
        fs::write(&path, text).unwrap();
    }
    assert_eq!(fs::read_to_string(&path).unwrap(), text, "{name}");
}

#[test]
fn the_files_are_as_they_were_reviewed() {
    let mut mesh = sample::mesh("web", 1);
    golden("mesh.res", &render(&mesh, &addresses(), SECRET).unwrap());
    mesh.state.on_no_quorum = OnNoQuorum::SuspendIo;
    let text = render(&mesh, &addresses(), SECRET).unwrap();
    assert!(text.contains("on-no-quorum suspend-io;"), "{text}");
    let pair = sample::pair("db", 2);
    golden("pair.res", &render(&pair, &addresses(), SECRET).unwrap());
}

#[test]
fn hosts_that_are_gone_are_left_out_and_the_others_keep_their_ids() {
    let mut record = sample::mesh("web", 1);
    record.state.hosts.get_mut("p-hive0").unwrap().kind = PartKind::Gone;
    let text = render(&record, &addresses(), SECRET).unwrap();
    assert!(!text.contains("p-hive0"), "{text}");
    assert!(text.contains("on \"p-hive1\" {\n\t\tnode-id 1;"), "{text}");
}

#[test]
fn a_host_that_the_seed_does_not_know_is_counted_and_out_of_reach() {
    let record = sample::mesh("web", 1);
    let mut few = addresses();
    few.retain(|host, _| host == "p-hive0");
    let text = render(&record, &few, SECRET).unwrap();
    assert!(text.contains("address ipv4 127.0.0.3:7001;"), "{text}");
    assert!(text.contains("address ipv4 127.0.0.4:7001;"), "{text}");
    few.insert("p-hive0".into(), "fd00::4".parse().unwrap());
    let text = render(&record, &few, SECRET).unwrap();
    assert!(text.contains("address ipv6 [100::3]:7001;"), "{text}");
}

#[test]
fn an_unfit_secret_is_refused() {
    let record = sample::mesh("web", 1);
    for secret in ["short", "0123456789abcdef\"; x", &"a".repeat(65)] {
        let error = render(&record, &addresses(), secret).unwrap_err();
        assert!(error.to_string().contains("hive.volume-secret"), "{error}");
    }
}

/// DRBD's own readers of such files, one per generation; neither needs the kernel module for it.
#[test]
fn drbdadm_reads_what_is_written() {
    let alone = {
        let mut record = sample::mesh("alone", 3);
        record.state.hosts.retain(|host, _| host == "p-hive0");
        record
    };
    let programs = [
        (
            vec![sample::mesh("web", 1), alone],
            ["/usr/sbin/drbdadm", "/sbin/drbdadm"],
        ),
        (
            vec![sample::pair("db", 2)],
            ["/usr/lib/drbd/drbdadm-84", "/lib/drbd/drbdadm-84"],
        ),
    ];
    let folder = tempfile::tempdir().unwrap();
    for (records, places) in programs {
        let given = std::env::var_os("HIVE_DRBD_UTILS").map(std::path::PathBuf::from);
        let at = |place: &str| match &given {
            Some(root) => root.join(place.trim_start_matches('/')),
            None => place.into(),
        };
        let Some(program) = places.into_iter().map(at).find(|path| path.exists()) else {
            hive_testkit::skip(format!("{} is missing (package drbd-utils)", places[0]));
            continue;
        };
        for mut record in records {
            record.state.size = 500 << 30;
            let name = record.identity.name.as_str();
            let file = folder.path().join(format!("{name}.res"));
            let text = render_with_rate(&record, &addresses(), SECRET, Some(75));
            fs::write(&file, text.unwrap()).unwrap();
            // The host's name decides whose side is shown: a name space of its own has one of the file.
            let script = "hostname p-hive0 && exec \"$0\" -c \"$1\" --dry-run up \"$2\"";
            let up = Program::new("unshare")
                .args(["--uts", "sh", "-c", script])
                .arg(&program)
                .arg(&file)
                .arg(name)
                .env("DRBD_DONT_WARN_ON_VERSION_MISMATCH", "1")
                .text();
            let up = match up {
                Ok(up) => up,
                Err(error) if error.to_string().contains("not permitted") => {
                    hive_testkit::skip("a host name of its own needs root");
                    return;
                }
                Err(error) => panic!("{error}"),
            };
            let minor = record.identity.id.to_string();
            assert!(up.contains(&format!("new-minor {name} {minor} 0")), "{up}");
            assert!(up.contains(&format!("/dev/drbdvg/{name}")), "{up}");
            assert!(up.contains("--al-extents=6433"), "{up}");
            for option in ["--max-buffers=52000", "--c-min-rate=75M"] {
                assert_eq!(up.contains(option), record.state.hosts.len() > 1, "{up}");
            }
        }
    }
}

#[test]
fn each_generation_has_its_own_secret_within_drbds_limit() {
    let secret = |record: &Record| {
        let text = render(record, &addresses(), &"a".repeat(63)).unwrap();
        let line = text.lines().find(|line| line.contains("shared-secret"));
        line.unwrap().split('"').nth(1).unwrap().to_owned()
    };
    let mut record = sample::pair("db", 2);
    let mut secrets = vec![secret(&record)];
    assert_eq!(secrets[0], "a".repeat(63));
    for _ in 0..2 {
        record.state = crate::replicas::accept(&record, "p-hive0", 0).unwrap();
        let new = secret(&record);
        assert!(new.len() <= 63 && !secrets.contains(&new), "{new}");
        secrets.push(new);
    }
}
