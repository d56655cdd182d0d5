//! Debian's registry, with the hosts' configuration, beside real Docker engines.

#![allow(clippy::unwrap_used, reason = "tests fail by panicking")]

use std::fs;
use std::path::Path;
use std::process::Stdio;

use hive_builder::oci::{Image, RunConfig, archive};
use hive_builder::recipe::TreeFile;
use hive_registry::{Login, Registry, preload};
use hive_system::Program;
use hive_testkit::{Engine, missing, skip, wait};

const ADDRESS: &str = "repository.example:5000";
const CONFIG: &str = include_str!("../../../../images/node/tree/etc/hive/registry.yml");

fn login(password: &str) -> Login {
    Login {
        user: "hive".into(),
        password: password.into(),
    }
}

/// Starts a registry in the engine's namespaces and returns its certificate.
fn serve(engine: &Engine, dir: &Path) -> String {
    let tls = rcgen::generate_simple_self_signed(["repository.example".to_owned()]).unwrap();
    // On a host, `hived repository registry` terminates TLS.
    let listener = "addr: :5000\n  tls:\n    certificate: /run/credentials/hive-registry.service/certificate.pem\n    \
        key: /run/credentials/hive-registry.service/key.pem";
    let config = CONFIG
        .replace("net: unix\n  addr: /run/hive-registry/socket", listener)
        .replace(
            "/run/credentials/hive-registry.service",
            dir.to_str().unwrap(),
        )
        .replace("/var/lib/docker-registry", dir.to_str().unwrap());
    for (name, content) in [
        ("certificate.pem", tls.cert.pem()),
        ("key.pem", tls.signing_key.serialize_pem()),
        ("htpasswd", login("secret").htpasswd(ADDRESS).unwrap()),
        ("registry.yml", config),
    ] {
        fs::write(dir.join(name), content).unwrap();
    }
    let mut command = engine.namespace().command("setsid");
    command
        .args(["-f", "docker-registry", "serve"])
        .arg(dir.join("registry.yml"));
    assert!(
        command
            .stdout(Stdio::null())
            .stderr(Stdio::null())
            .status()
            .unwrap()
            .success()
    );
    wait("the registry", || {
        let listening = engine.namespace().within(&["ss", "-Hltn", "sport = :5000"]);
        (!listening.stdout.is_empty()).then_some(())
    });
    tls.cert.pem()
}

fn connect(engine: &Engine, certificate: &str, password: &str) -> Registry {
    let pid = engine.namespace().pid().to_string();
    let relay =
        Program::new("nsenter").args(["-t", &pid, "-n", "busybox", "nc", "127.0.0.1", "5000"]);
    Registry::through(relay, ADDRESS, certificate, login(password)).unwrap()
}

#[test]
fn a_saved_image_reaches_a_new_engine_through_the_registry_and_install_media() {
    if let Some(reason) = missing(&["dockerd", "docker", "docker-registry", "busybox"]) {
        return skip(&reason);
    }
    let dirs = [(); 2].map(|()| tempfile::tempdir().unwrap());
    let (dir, new_dir) = (dirs[0].path(), dirs[1].path());
    let engine = Engine::start(dir);
    engine.load("app:1", "first");
    let saved = dir.join("saved.tar");
    engine.docker(&["save", "-o", saved.to_str().unwrap(), "app:1"]);
    let mut contents = archive::Contents::read(Default::default(), &saved, dir).unwrap();
    let archive::Entry { names, image, .. } = contents.images.remove(0);
    assert_eq!(names, ["app:1"]);
    assert_eq!(
        engine.docker(&["inspect", "-f", "{{.Id}}", "app:1"]),
        image.id()
    );

    let certificate = serve(&engine, dir);
    let registry = connect(&engine, &certificate, "secret");
    assert!(registry.list().unwrap().is_empty());
    assert!(registry.push(&image, "team/app:1").unwrap());
    assert!(!registry.push(&image, "team/app:1").unwrap());
    assert!(registry.push(&image, "copy").unwrap());
    let listed: Vec<_> = registry
        .list()
        .unwrap()
        .into_iter()
        .map(|image| image.reference)
        .collect();
    assert_eq!(
        listed,
        ["copy:latest", "team/app:1"].map(|name| format!("{ADDRESS}/{name}"))
    );
    let references = [listed[1].clone(), "example.com/other".into()];
    assert_eq!(
        registry.reachable(&references).unwrap(),
        [format!("team/app@{}", image.digest())]
    );

    let refusal = |certificate, password| {
        format!(
            "{:#}",
            connect(&engine, certificate, password).list().unwrap_err()
        )
    };
    assert!(refusal(&certificate, "wrong").contains("Not authorized"));
    let other = rcgen::generate_simple_self_signed(["repository.example".to_owned()])
        .unwrap()
        .cert
        .pem();
    assert!(refusal(&other, "secret").contains("certificate"));
    let file = TreeFile {
        path: "file".into(),
        mode: 0o644,
        content: Vec::new(),
    };
    let mut damaged = Image::from_files(&[file], &RunConfig::default()).unwrap();
    damaged.layers[0].digest = damaged.manifest.digest.clone();
    assert!(registry.push(&damaged, "damaged").is_err());
    assert_eq!(registry.list().unwrap().len(), 2);

    // The new engine has no route to any registry.
    let pulled = registry
        .pull(&registry.name("team/app:1").unwrap(), dir)
        .unwrap();
    let store = new_dir.join("var/lib/docker/image/vfs");
    fs::create_dir_all(&store).unwrap();
    preload::write(
        &[
            (listed[1].clone(), pulled.clone()),
            ("short".into(), pulled),
        ]
        .into(),
        &store,
    )
    .unwrap();
    drop(registry);
    let replacement = Engine::swarm(new_dir);
    replacement.docker(&["load", "-i", store.join("images.tar").to_str().unwrap()]);
    replacement.docker(&["inspect", &format!("short@{}", image.digest())]);
    let pinned = format!("{}@{}", listed[1], image.digest());
    replacement.docker(&[
        "service",
        "create",
        "-d",
        "--no-resolve-image",
        &pinned,
        "sleep",
        "600",
    ]);
    wait("the task", || {
        (!replacement.docker(&["ps", "-q"]).is_empty()).then_some(())
    });
    let log = fs::read_to_string(new_dir.join("dockerd.log")).unwrap();
    assert!(!log.contains("pulling image failed"), "{log}");
}

#[test]
fn a_remote_registry_serves_images_by_tag_and_digest() {
    if let Some(reason) = missing(&["docker-registry"]) {
        return skip(&reason);
    }
    let dir = tempfile::tempdir().unwrap();
    let address = std::net::TcpListener::bind("127.0.0.1:0")
        .unwrap()
        .local_addr()
        .unwrap()
        .to_string();
    let config = dir.path().join("registry.yml");
    let storage = format!(
        "storage: {{filesystem: {{rootdirectory: {:?}}}}}",
        dir.path()
    );
    fs::write(
        &config,
        format!("version: 0.1\nlog: {{level: error}}\nhttp: {{addr: '{address}'}}\n{storage}"),
    )
    .unwrap();
    let _server = hive_testkit::Namespace::start(
        &["-p"],
        &["docker-registry", "serve", config.to_str().unwrap()],
    );
    let registry = Registry::remote(&address, None).unwrap();
    wait("the registry", || registry.list().ok());
    let image = Image::from_files(&[], &RunConfig::default()).unwrap();
    registry.push(&image, "app:1").unwrap();
    let pull = |name: &str| registry.pull(&registry.name(name).unwrap(), dir.path());
    for name in ["app:1", &format!("app@{}", image.digest())] {
        assert_eq!(
            pull(name).unwrap().image.layers[0].bytes().unwrap(),
            image.layers[0].bytes().unwrap()
        );
    }
    assert!(
        pull("app:2")
            .unwrap_err()
            .to_string()
            .contains("does not exist")
    );
}
