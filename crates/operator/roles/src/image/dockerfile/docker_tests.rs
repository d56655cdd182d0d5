//! Compares build contexts with those that the Docker client sends.

use std::io::{BufRead, BufReader};
use std::os::unix::net::{UnixListener, UnixStream};
use std::process::Command;
use std::sync::mpsc;

use super::*;

const FILES: &str = "Dockerfile token lib.a lib.{a,b} a ! b .pyc x.pyc conf/deploy_key conf/my_deploy_key conf/x.pyc \
    conf/a conf/deep/a conf/deep/b confa {open #hash é.txt [x]";

/// Each is one file, with `;` for a line break. Left out: unlike hive and BuildKit, the classic builder's client does not
/// search an excluded directory for an exception that starts with a wildcard.
const PATTERNS: &str = r"**deploy_key conf/../token *.{a,b} **/**.pyc **.pyc **/*.pyc [!a] [^a] [a-b] {open conf/** conf**a
    **/a */a /conf/./deep/ ../token /../token ?.txt \[x\] #hash c*;!conf/deep/a **/?;!**/a;conf/a ** . **/deep/** **_k?y";

fn site() -> tempfile::TempDir {
    let site = tempfile::tempdir().unwrap();
    for name in FILES.split(' ') {
        let path = site.path().join(name);
        fs::create_dir_all(path.parent().unwrap()).unwrap();
        fs::write(path, "FROM scratch").unwrap();
    }
    site
}

fn files(archive: impl Read) -> BTreeSet<String> {
    let mut archive = tar::Archive::new(archive);
    let entries = archive.entries().unwrap().map(Result::unwrap);
    let files = entries.filter(|entry| entry.header().entry_type().is_file());
    files
        .map(|entry| entry.path().unwrap().display().to_string())
        .collect()
}

fn packed(directory: &Path) -> Result<BTreeSet<String>> {
    let mut context = pack(directory, tempfile::tempdir()?.path())?;
    context.archive.rewind()?;
    Ok(files(context.archive))
}

/// Refuses one request, and returns its chunked body.
fn refuse(stream: &UnixStream) -> Vec<u8> {
    let (mut reader, mut head, mut body) = (BufReader::new(stream), String::new(), Vec::new());
    while reader.read_line(&mut head).unwrap() > 2 {}
    while head.contains("chunked") {
        let mut size = String::new();
        reader.read_line(&mut size).unwrap();
        let size = u64::from_str_radix(size.trim(), 16).unwrap();
        (&mut reader).take(size).read_to_end(&mut body).unwrap();
        reader.read_line(&mut String::new()).unwrap();
        if size == 0 {
            break;
        }
    }
    let _ = reader
        .into_inner()
        .write_all(b"HTTP/1.1 404 Not Found\r\nConnection: close\r\nContent-Length: 0\r\n\r\n");
    body
}

#[test]
fn the_same_files_are_sent() {
    if let Some(reason) = hive_testkit::missing(&["docker"]) {
        return hive_testkit::skip(reason);
    }
    let (site, home) = (site(), tempfile::tempdir().unwrap());
    let socket = home.path().join("socket");
    let listener = UnixListener::bind(&socket).unwrap();
    let (sender, bodies) = mpsc::channel();
    std::thread::spawn(move || {
        let bodies = listener.incoming().map(|stream| refuse(&stream.unwrap()));
        bodies
            .filter(|body| !body.is_empty())
            .try_for_each(|body| sender.send(body))
    });
    for pattern in PATTERNS.split_whitespace() {
        // The comment is in Latin-1.
        let text = [b"# caf\xe9\n", pattern.replace(';', "\n").as_bytes()].concat();
        fs::write(site.path().join(".dockerignore"), text).unwrap();
        let docker = Command::new("docker")
            .args(["-H", &format!("unix://{}", socket.display()), "build"])
            .arg(site.path())
            .env("DOCKER_BUILDKIT", "0")
            .env("DOCKER_CONFIG", home.path())
            .output()
            .unwrap();
        let sent = bodies.recv_timeout(std::time::Duration::from_secs(20));
        let sent = sent.unwrap_or_else(|_| panic!("{pattern}: {docker:?}"));
        assert_eq!(packed(site.path()).unwrap(), files(&sent[..]), "{pattern}");
    }
}

#[test]
fn a_linked_lowercase_dockerfile_has_its_own_ignore_file() {
    let site = site();
    fs::remove_file(site.path().join("Dockerfile")).unwrap();
    std::os::unix::fs::symlink("conf/a", site.path().join("dockerfile")).unwrap();
    fs::write(site.path().join(".dockerignore"), "a").unwrap();
    fs::write(site.path().join("dockerfile.dockerignore"), "*\n!a").unwrap();
    assert_eq!(
        Vec::from_iter(packed(site.path()).unwrap()),
        [".dockerignore", "a", "dockerfile"]
    );
}

#[test]
fn invalid_and_oversized_files_are_refused() {
    for (name, text, cause) in [
        (
            ".dockerignore",
            "a\n[b".to_owned(),
            ".dockerignore:2: invalid character class",
        ),
        (
            ".dockerignore",
            "{".repeat(100_000),
            "limited to 1024 bytes",
        ),
        (
            ".dockerignore",
            "a\n".repeat(6000),
            "limit is 5000 patterns",
        ),
        (".dockerignore", "a".repeat(5 << 20), "limit of 1 MiB"),
        ("Dockerfile", "#".repeat(2 << 20), "limit of 1 MiB"),
    ] {
        let site = site();
        fs::write(site.path().join(name), text).unwrap();
        let error = format!("{:#}", packed(site.path()).unwrap_err());
        assert!(error.contains(cause), "{error}");
    }
}
