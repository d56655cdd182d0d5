//! Garbage collection of the site registry.

use crate::team::desk::{Team, assert_has};

const IMAGE: &str = "p-hive2.test:5000/box";
const SCRIPT: &str = "/usr/lib/hive/registry";
const DATA: &str = "/var/lib/docker-registry";
const PUSH: &str = "hive images push ../../box.tar other:1";
const CURL: &str = "curl -fsS -o /dev/null --cacert /etc/hive/tls/authority.pem \
    -u hive:$(cat alice/site/.hive/private/registry_password) \
    -H 'Accept: application/vnd.docker.distribution.manifest.v2+json' https://p-hive2.test:5000/v2/box";

struct Registry(Team);

impl Registry {
    #[track_caller]
    fn sh(&self, script: &str) -> String {
        self.0.stage.sh(2, script)
    }

    /// Pushes a new image under a tag, and returns its digest.
    fn push(&self, tag: &str) -> String {
        self.sh(&format!(
            "date +%N >/run/image/tag; tar -C /run/image -c . | docker import - {IMAGE}:{tag} >/dev/null
             docker push {IMAGE}:{tag} | grep -o 'sha256:[0-9a-f]*'"
        ))
    }

    fn has(&self, reference: &str) -> bool {
        let request = format!("{CURL}/manifests/{reference}");
        self.0.stage.output(2, &request).status.success()
    }

    fn let_days_pass(&self) {
        self.sh(&format!(
            "touch -c -d '2 days ago' {DATA} /var/lib/hive/registry/unneeded"
        ));
    }

    /// The output of an unrelated push on a later day.
    fn collect(&self) -> String {
        self.let_days_pass();
        self.0.ok("alice", PUSH)
    }

    fn set(&self, variable: &str) {
        let script = format!("echo '{variable}' >inventory/group_vars/servers.yml");
        self.0.ok("alice", &script);
    }
}

#[test]
#[ignore = "suite registry"]
fn only_images_that_nothing_needs_are_collected() {
    let services = "services:\n  web: {image: 'IMAGE:live'}\n";
    let Some(team) = crate::jobs::start("number_of_managers: 1", services) else {
        return;
    };
    let registry = &Registry(team);
    let team = &registry.0;
    registry.sh(&format!("docker save -o box.tar {IMAGE}:4"));
    let process = registry.sh("pgrep docker-registry");
    let unused = registry.push("live");
    let previous = registry.push("live");
    registry.collect();
    registry.collect();
    assert!(registry.has(&unused), "the swarm has no services");

    team.ok("alice", "hive apply --yes");
    let current = registry.push("live");
    team.ok("alice", "hive deploy-services");
    let planned = registry.push("live");
    team.ok(
        "alice",
        &format!("echo \"  planned: {{image: '{IMAGE}@{planned}'}}\" >>inventory/services.yml"),
    );
    let tagged = registry.push("live");
    registry.collect();
    registry.sh(&format!("touch -d '1 hour ago' {DATA}"));
    team.ok("alice", PUSH);
    assert!(
        registry.has(&unused),
        "it has been unneeded for less than a day"
    );

    pushes_and_collections_exclude_each_other(registry);
    doubt_prevents_a_collection(registry);
    assert!(registry.has(&unused));
    assert_has(&registry.collect(), &["registry: freed"]);
    assert!(!registry.has(&unused));
    assert_eq!(
        registry.sh(&format!("find {DATA} -name {}", &unused[7..])),
        ""
    );
    assert_eq!(
        team.stage
            .sh(0, "docker config ls -qf name=hive.stage-lock"),
        ""
    );

    an_interrupted_collection_is_finished(registry);
    old_tags_expire_on_request(registry);
    registry.sh("docker image prune -af");
    for digest in [previous, current, planned, tagged] {
        registry.sh(&format!("docker pull {IMAGE}@{digest}"));
    }
    assert_eq!(registry.sh("pgrep docker-registry"), process);
}

fn pushes_and_collections_exclude_each_other(registry: &Registry) {
    let upload = format!("{CURL}/blobs/uploads/ -X POST");
    let probe = format!("{CURL}/blobs/sha256:{:064} -I || true", 0);
    for request in [&upload, &probe] {
        registry.let_days_pass();
        let script =
            format!("{SCRIPT} gc-due; {request}; echo end | {SCRIPT} gc-aged; ! {SCRIPT} gc-due");
        assert_eq!(registry.sh(&script), "0");
    }
    // curl exits with status 28 after a timeout.
    let during =
        format!("exec 8<{DATA}; flock 8; docker pull -q {IMAGE}:1 >&2; {upload} -m 2 || echo $?");
    assert_eq!(registry.sh(&during), "28");
}

fn doubt_prevents_a_collection(registry: &Registry) {
    let stage = &registry.0.stage;
    registry.sh(&format!("! echo truncated | {SCRIPT} gc"));
    stage.sh(
        0,
        "echo other | docker config create -l hive.stage-lock hive.stage-lock -",
    );
    assert_has(&registry.collect(), &["has the stage lock"]);
    stage.sh(0, "docker config rm hive.stage-lock");
    let ready = |count| format!("test $(docker node ls | grep -c Ready) = {count}");
    for (host, message) in [("p-hive1", "node is down"), ("p-hive0", "skipping")] {
        stage.set_reachable(host, false);
        stage.wait_until(0, &ready(1));
        assert_has(&registry.collect(), &[message]);
        stage.set_reachable(host, true);
        stage.wait_until(0, &ready(2));
    }
    registry.set("hive_registry_gc: false");
    registry.collect();
    registry.set("hive_registry_gc: true");
}

fn an_interrupted_collection_is_finished(registry: &Registry) {
    let unused = registry.push("5");
    registry.push("5");
    registry.collect();
    registry.sh("mount --bind /bin/false /usr/bin/docker-registry");
    assert_has(&registry.collect(), &["skipping"]);
    registry.sh("umount /usr/bin/docker-registry");
    // A build collects under its own stage lock.
    registry.let_days_pass();
    let build = format!(
        "mkdir app; printf 'FROM {IMAGE}:4\\nCMD sh\\n' >app/Dockerfile
         echo '  built: {{image: {{build: app}}}}' >>inventory/services.yml; hive build-images"
    );
    assert_has(&registry.0.ok("alice", &build), &["registry: freed"]);
    assert!(!registry.has(&unused));
}

fn old_tags_expire_on_request(registry: &Registry) {
    let team = &registry.0;
    let tags = || ["1", "2", "3", "4", "5", "live"].map(|tag| registry.has(tag));
    team.stage.sh(
        0,
        &format!("docker service create -d --no-resolve-image --replicas 0 {IMAGE}:1"),
    );
    registry.sh(&format!(
        "cd {DATA}/docker/registry/v2/repositories/box/_manifests/tags
         for tag in live 1 2 3; do touch -d '2 days ago' $tag/current/link; done"
    ));
    team.ok("alice", "hive images gc");
    registry.set("hive_registry_keep_tags: 0");
    team.fails("alice", "hive images gc", "at least 1");
    assert_eq!(tags(), [true; 6]);
    registry.set("hive_registry_keep_tags: 3");
    team.ok("alice", "hive images gc");
    assert_eq!(tags(), [true, false, true, true, true, true]);
    registry.set("hive_registry_keep_tags: 1");
    registry.collect();
    assert_eq!(tags(), [true, false, false, true, true, true]);
}
