//! `dexec`, `dsh` and `dcp`.

use crate::stage::{Stage, assert_fails};

pub fn reach_the_chosen_task(stage: &Stage) {
    let host = &stage.repository;
    host.wait_until("dexec -2 app true");
    for host in [host, &stage.manager, &stage.worker] {
        assert_eq!(host.sh("dexec -2 -n app sh -c 'echo $SLOT'"), "2");
    }
    assert_eq!(host.sh("echo 'echo $SLOT' | dsh app"), "1");
    assert_eq!(
        host.output("dexec app sh -c 'exit 7'").status.code(),
        Some(7)
    );
    assert_eq!(host.sh("cd /run; echo text >'a b'; dcp -2 'a b' app:/tmp; dcp -2 -L 'app:/tmp/a b' back; cat back"), "text");
    assert_fails(host.output("dexec -3 app true"), "only 2 running");
    assert_fails(host.output("dexec other true"), "no running task");
    assert_fails(host.output("dcp a b"), "usage: dcp");

    // The manager's engine accepts the repository host, but not a worker or a client without a certificate.
    let anonymous =
        "cd /etc/hive/tls; curl -fsS --cacert authority.pem https://h1.test:10053/_ping";
    let identified = format!("{anonymous} --cert certificate.pem --key key.pem");
    assert_eq!(host.sh(&identified), "OK");
    assert_fails(host.output(anonymous), "curl:");
    assert_fails(stage.worker.output(&identified), "curl:");
}
