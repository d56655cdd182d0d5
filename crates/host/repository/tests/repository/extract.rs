//! One file or directory from a volume's backup.

use hive_repository::backup::{destination, receive_path};
use serde_json::json;

use crate::stage::assert_fails;
use crate::volumes::{BACKUP, files, policy, start};

#[test]
#[ignore = "suite repository"]
fn one_path_is_extracted_from_a_snapshot_and_from_an_archive() {
    let Some(stage) = start(&["a"]) else { return };
    let (worker, host) = (&stage.worker, &stage.repository);
    worker.sh("cd /var/volumes/a; mkdir -p 'up loads/deep'; cd 'up loads'; echo one >'[a]*'; echo two >ab; echo three >deep/c
        chown 7:8 '[a]*'; chmod 640 '[a]*'; ln -s /etc outside");
    for archives in [false, true] {
        policy(&stage, json!({"volume_archives": archives}));
        host.sh(BACKUP);
        let file = files(&stage, "a").pop().unwrap().name;
        let fetch = |path: &str| stage.request(json!({"fetch_path": [file, path]}));
        worker.sh("rm -rf /var/out; mkdir /var/out");
        for path in ["up loads/[a]*", "/up loads/deep/"] {
            let (output, directory) = (fetch(path), worker.path("/var/out"));
            let (stream, to) = (&output.stdout, destination(path, &directory).unwrap());
            assert!(
                output.status.success(),
                "{}",
                String::from_utf8_lossy(&output.stderr)
            );
            assert!(!receive_path(&mut &stream[..stream.len() - 1], &to).unwrap());
            assert!(receive_path(&mut &stream[..], &to).unwrap());
            assert!(destination(path, &directory).is_err());
        }
        assert_eq!(
            worker.sh(
                "cd /var/out; find . -type f | sort; cat '[a]*' deep/c; stat -c '%u:%g %a' '[a]*'"
            ),
            "./[a]*\n./deep/c\none\nthree\n7:8 640"
        );
        for path in ["missing", "up loads/outside/passwd"] {
            assert_fails(fetch(path), "has no");
        }
        host.sh("test ! -e /var/lib/hive/repository/extracted");
    }
}
