//! A registry that demands tokens, counts pulls and fails as public ones do.

use hive_inventory::image_name::DEFAULT_REGISTRY;
use hive_testkit::wait;

use super::Site;
use crate::team::desk::assert_has;

const PUBLIC: &str = "10.77.0.200:5002";
const CONTAINERD: &str =
    "mkdir -p /run/containerd; ln -s /run/docker/containerd/containerd.sock /run/containerd";

fn start() -> Option<Site> {
    let site = Site::start()?;
    site.write("../public.py", include_str!("public.py"));
    site.ok("setsid -f python3 ../public.py >../public.log 2>&1; touch ../requests");
    for host in 0..3 {
        let trust = format!(
            "cd /etc/docker/certs.d; cp -r {} {PUBLIC}; {CONTAINERD}",
            super::REGISTRY
        );
        site.team.stage.sh(host, &trust);
    }
    let ready = format!("curl -fs --cacert alice/registry.pem https://{PUBLIC}/token");
    site.team.stage.wait_until(0, &ready);
    Some(site)
}

/// The GET requests since the last call. A pull has two for manifests, and two for blobs.
fn downloads(site: &Site) -> String {
    site.ok("sed -n 's/^GET //p' ../requests | sort | uniq -c | xargs; : >../requests")
}

fn remove_images(site: &Site, host: usize) {
    let remove = "docker container prune -f; docker image prune -af; test -z \"$(docker images -q)$(ctr -n moby content ls -q)\"";
    site.team.stage.wait_until(host, remove);
}

#[test]
#[ignore = "suite pins"]
fn a_stage_pulls_an_image_once_and_a_new_index_is_no_update() {
    let Some(site) = start() else { return };
    let (stage, web) = (&site.team.stage, site.publish("web:1", 1));
    site.publish("private/db:1", 2);
    let login = format!(
        "hive_ext_repositories: [{{repository: '{PUBLIC}', login_user: me, password: secret}}]"
    );
    site.write("inventory/group_vars/all.yml", &login);
    site.services(&format!("services: {{web: {{image: '{PUBLIC}/web:1', replicas: 2}}, db: {{image: '{PUBLIC}/private/db:1'}}}}"));
    assert!(
        !site
            .ok("hive apply --yes; hive plan")
            .contains("passing it on")
    );
    let once = "2 private/db blobs 2 private/db manifests 2 web blobs 2 web manifests";
    assert_eq!(downloads(&site), once);
    for host in 0..2 {
        let images = stage.sh(host, "docker images --digests; ctr -n moby content ls");
        assert!(
            images.contains(&web)
                && !images.contains("/hive-transfer")
                && !images.contains("gc.root"),
            "{images}"
        );
    }
    assert_eq!(stage.sh(2, "find /var/lib/docker-registry -type f"), "");

    let tasks = site.tasks("web");
    site.ok("hive lock --outdated; hive lock --update web; hive deploy-services");
    assert_eq!(downloads(&site), "");
    assert_ne!(site.ok("OTHER=riscv64 python3 ../publish.py web:1 1"), web);
    site.ok("cp hive.lock old.lock; hive lock --outdated; hive lock --update web; hive deploy-services; hive plan; cmp hive.lock old.lock");
    assert_eq!(site.tasks("web"), tasks);

    // The image has two digests now. A new service gets the one that the tag has.
    let newest = site.ok("OTHER=s390x python3 ../publish.py web:1 1");
    site.write(
        "app.yml",
        &format!(
            "services: {{new: {{image: '{PUBLIC}/web:1', deploy: {{endpoint_mode: dnsrr}}}}}}"
        ),
    );
    site.ok("hive stack deploy app.yml app");
    assert_has(&site.team.inspect("app_new", "{{json .Spec}}"), &[&newest]);

    // Removing a copy spares the layers that other images share, and needs no free space.
    site.publish("twin:1", 1);
    site.ok(&format!("hive images push {PUBLIC}/twin:1 kept:1"));
    let files = || stage.sh(2, "find /var/lib/docker-registry -type f | sort");
    let before = files();
    site.ok(&format!(
        "hive images push {PUBLIC}/twin:1 hive-transfer:shared"
    ));
    site.publish("twin:2", 4);
    site.ok(&format!(
        "hive images push {PUBLIC}/twin:2 hive-transfer:own"
    ));
    stage.sh(2, "ulimit -f 0; /usr/lib/hive/registry clear-transfer");
    assert_eq!(files(), before);

    // The site registry is down.
    stage.sh(2, "systemctl stop hive-registry");
    site.publish("web:2", 3);
    assert_has(&site.ok("hive deploy web=2"), &["each host pulls"]);
    for host in 0..2 {
        stage.sh(host, &format!("docker image inspect {PUBLIC}/web:2"));
    }
}

#[test]
#[ignore = "suite pins"]
fn a_host_gets_a_pinned_image_whatever_its_registry_responds() {
    let Some(site) = start() else { return };
    let faults = ["limit", "denied", "deleted"];
    let mut services = String::from("services:\n");
    for (fault, version) in faults.into_iter().zip(1..) {
        site.publish(&format!("{fault}:1"), version);
        services += &format!(
            "  {fault}: {{image: '{PUBLIC}/{fault}:1', placement: {{constraints: [node.hostname == p-hive0]}}}}\n"
        );
    }
    site.services(&services);
    let refusal = site.exits(1, "echo limit >../fault; hive apply --yes");
    assert_has(&refusal, &["rate limit is reached", "hive_registry_mirror"]);
    assert_eq!(downloads(&site), "2 deleted manifests");

    site.ok("rm ../fault; hive apply --yes");
    remove_images(&site, 1);
    site.ok("echo limit >../fault; hive deploy-services --locked");
    assert_eq!(
        site.team.stage.sh(1, "docker images -qa").lines().count(),
        faults.len()
    );

    // If a transfer is impossible, the services run from copies.
    remove_images(&site, 1);
    site.team.stage.sh(1, "rm /run/containerd/containerd.sock");
    for fault in faults {
        site.ok(&format!(
            "echo {fault} >../fault; sed -i '/  {fault}:/s/p-hive0/p-hive1/' inventory/services.yml; hive deploy-services --locked -l {fault}"
        ));
        assert!(site.team.image(fault).starts_with("p-hive2.test:5000/"));
    }
    assert_eq!(faults.map(|name| site.version(name)), ["1", "2", "3"]);
}

#[test]
#[ignore = "suite pins"]
fn after_a_release_of_a_deployer_a_host_and_the_registry_can_fail() {
    let Some(site) = start() else { return };
    let (team, stage) = (&site.team, &site.team.stage);
    site.publish("private/web:1", 1);
    let login = format!(
        "hive_ext_repositories: [{{repository: '{PUBLIC}', login_user: me, password: secret}}]"
    );
    site.write("inventory/group_vars/all.yml", &login);
    site.services(&format!("services: {{web: {{image: '{PUBLIC}/private/web:1', placement: {{constraints: [node.labels.full != yes]}}}}}}"));
    team.share_with_roles();
    stage.sh(0, "docker node update --label-add full=yes p-hive0");
    site.ok("hive deploy-services");
    site.publish("private/web:2", 2);
    team.ok("ci", "hive deploy web=2");

    let task = || {
        stage.sh(
            0,
            "docker service ps -f desired-state=running --format '{{.Node}} {{.CurrentState}}' web",
        )
    };
    assert!(task().starts_with("p-hive1 Running"));
    stage.sh(0, "docker node update --label-rm full p-hive0; nft 'add table block; add chain block out { type filter hook output priority 0; }; add rule block out tcp dport 5002 reject with tcp reset'");
    stage.set_reachable("p-hive1", false);
    wait("the standby's task", || task().find("p-hive0 Running"));
    let version = stage.sh(
        0,
        "docker exec $(docker ps -qf name=web) sh -c 'cat /version'",
    );
    assert_eq!(version, "2");
}

#[test]
#[ignore = "suite pins"]
fn a_repeated_test_copy_pulls_nothing() {
    let Some(site) = start() else { return };
    site.publish("web:1", 1);
    site.services(&format!("services: {{web: {{image: '{PUBLIC}/web:1'}}}}"));
    site.ok("hive build-networks");
    site.write(
        ".hive/test-copy.json",
        r#"{"stage": "private", "online": true}"#,
    );
    // By tag, by the lock's digest, and by tag again.
    for (before, expected) in [
        (":", "2 web blobs 2 web manifests"),
        (":", ""),
        ("rm hive.lock", ""),
    ] {
        site.ok(&format!(
            "{before}; HIVE_CACHE=~/cache hive deploy-services"
        ));
        assert_eq!(
            (downloads(&site).as_str(), site.version("web").as_str()),
            (expected, "1")
        );
        site.ok("hive docker service rm web");
        (0..2).for_each(|host| remove_images(&site, host));
    }
}

/// The hosts have no route to the default registry, so its mirror stands in for it.
#[test]
#[ignore = "suite pins"]
fn the_default_registry_has_one_login_and_one_name_for_each_image() {
    let Some(site) = start() else { return };
    let mirror = format!(
        r#"echo '{{"registry-mirrors": ["https://{PUBLIC}"]}}' >/etc/docker/daemon.json; kill -HUP $(cat /run/docker.pid)"#
    );
    for host in 0..3 {
        site.team.stage.sh(host, &mirror);
        site.team
            .stage
            .wait_until(host, &format!("docker info | grep {PUBLIC}"));
    }
    let variables = format!(
        "hive_registry_mirror: https://{PUBLIC}\nhive_ext_repositories: [{{login_user: me, password: secret}}]"
    );
    site.write("inventory/group_vars/all.yml", &variables);
    let digests = [
        site.publish("library/web:1", 1),
        site.publish("private/db:1", 2),
    ];
    site.publish("private/base:1", 3);
    site.write(
        "app/Dockerfile",
        "ARG TAG=1\nFROM private/base:$TAG\nENV BUILT=1\n",
    );
    site.services(&format!(
        "services: {{web: {{image: 'library/web:1'}}, db: {{image: 'index.{DEFAULT_REGISTRY}/private/db:1'}}, app: {{image: {{build: app}}}}}}"
    ));
    site.ok("hive apply --yes; hive plan");
    assert_eq!(
        ["web", "db", "app"].map(|name| site.version(name)),
        ["1", "2", "3"]
    );
    assert_has(&site.lock(), &[&digests[0], &digests[1]]);

    // Only this machine gives the version.
    site.publish("library/web:1", 4);
    assert_has(
        &site.exits(100, "hive lock --outdated"),
        &["(v4, 2026-01-04)"],
    );
}
