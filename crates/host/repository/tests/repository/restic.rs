//! The off-site copy under restic's rules: locks, credentials that cannot delete, and deduplication.

use std::fs;

use serde_json::json;

use crate::lone_host::{ADDRESS, LoneHost};
use crate::stage::{assert_fails, stdout, write};

pub const DATA: &str = "var/lib/docker-registry";
/// The next run checks the repository again.
pub const FORGET_CHECK: &str =
    "sed -i 's/\"checked\"/\"was\"/' var/lib/hive/repository/offsite-v1.json";

pub fn start() -> Option<LoneHost> {
    let host = LoneHost::start(&["restic", "python3"])?;
    host.serve(include_str!("rest_server.py"), 8000);
    write(&host.path(DATA).join("first"), "content");
    configure(&host, None);
    Some(host)
}

pub fn configure(host: &LoneHost, keep_daily: Option<u32>) {
    let repository = format!("rest:http://{ADDRESS}:8000/");
    let restic = json!({"repository": repository, "password": "p", "keep_daily": keep_daily});
    stdout(host.request(json!({"configure": {"restic": restic}})));
}

/// A command line of another client. The server can hold up the user `slow`.
pub fn restic(user: &str, args: &str) -> String {
    format!("RESTIC_PASSWORD=p restic -q --no-cache -r rest:http://{user}:x@{ADDRESS}:8000/ {args}")
}

pub fn count(host: &LoneHost, kind: &str) -> usize {
    let list = restic("other", &format!("--no-lock list {kind}"));
    host.sh(&list).lines().count()
}

#[test]
#[ignore = "suite repository"]
fn a_copy_waits_for_the_locks_of_other_machines() {
    let Some(host) = start() else { return };
    host.sh("hived backup");
    configure(&host, Some(1));
    // The first blocks the upload, the second the check, and the third pruning.
    for (other, before) in [
        ("check", "true"),
        ("backup etc", FORGET_CHECK),
        ("backup etc", "true"),
    ] {
        host.sh(&format!("{before}; rm -f /run/held log; touch /run/hold"));
        let mut other = host.spawn(&restic("slow", other));
        host.wait_until("test -e /run/held");
        let mut run = host.spawn("hived backup 2>log");
        host.wait_until("grep -e 'waiting for a lock' -e 'failed backups' log");
        host.sh("rm /run/hold");
        assert!(other.wait().unwrap().success());
        assert!(run.wait().unwrap().success(), "{}", host.sh("cat log"));
    }

    // The exclusive lock of a killed process is stale.
    let check = restic("slow", "check");
    host.sh(&format!(
        "rm /run/held; touch /run/hold; {check} & until [ -e /run/held ]; do sleep 0.1; done; kill -9 $!; wait"
    ));
    assert_eq!(count(&host, "locks"), 1);
    host.sh("hived backup");
    assert_eq!(count(&host, "locks"), 0);
}

#[test]
#[ignore = "suite repository"]
fn a_copy_works_with_credentials_that_cannot_delete() {
    let Some(host) = start() else { return };
    host.sh("echo /locks/ >/run/deletable; hived backup 2>log; ! grep 'cannot delete' log");
    host.sh(&format!("{FORGET_CHECK}; : >/run/deletable"));
    for snapshots in [2, 3] {
        host.sh("hived backup 2>log; grep 'allow deletion below locks/' log");
        assert_eq!(count(&host, "snapshots"), snapshots);
    }
    host.sh("grep '\"checked\":\"' var/lib/hive/repository/offsite-v1.json");
    configure(&host, Some(1));
    assert_fails(host.output("hived backup"), "credentials that can delete");
    assert_eq!(count(&host, "snapshots"), 4);

    // Pruning from another machine, as the guide advises.
    let prune = restic(
        "other",
        "forget --prune --tag hive --group-by host --keep-within 1h",
    );
    host.sh(&format!(
        "rm /run/deletable; {}; {prune}",
        restic("other", "unlock")
    ));
}

#[test]
#[ignore = "suite repository"]
fn a_change_of_one_percent_uploads_at_most_five() {
    const MIB: u64 = 1 << 20;
    let Some(host) = start() else { return };
    let write_data = |seed: u32, files: &str| {
        host.sh(&format!(
            "cd {DATA}; python3 -c \"import os, random; random.seed({seed})
for name, size in {files}:
    os.write(os.open(str(name), os.O_WRONLY | os.O_CREAT), random.randbytes(size))\""
        ))
    };
    let stored = || -> u64 {
        let sum = "import json, sys; print(sum(file['size'] for file in json.load(sys.stdin)))";
        let list = format!("curl -fsS {ADDRESS}:8000/data/ | python3 -c \"{sum}\"");
        host.sh(&list).parse().unwrap()
    };
    write_data(
        1,
        "[('a', 200 << 20)] + [(f'b{n}', 200 << 10) for n in range(1024)]",
    );
    host.sh("hived backup");
    let first = stored();
    assert!(first > 400 * MIB);
    // Reading the files changes their access times.
    write_data(2, "[('a', 4 << 20)]");
    host.sh(&format!("touch -a {DATA}/*; hived backup"));
    let added = stored() - first;
    println!("the second copy added {added} of {first} bytes");
    assert!(added > 4 * MIB && added * 20 <= first);

    let latest = fs::read_to_string(host.path("home/admin/backup/latest.txt")).unwrap();
    let dump = restic("other", &format!("dump latest /{}", latest.trim()));
    host.sh(&format!("{dump} | tar -C {DATA} --compare -zf -"));
}
