//! Dockerfiles that need BuildKit, built on the repository host.

use std::fs;

use hive_testkit::skip;

use crate::team::desk::{Team, assert_has};

const BUILD: &str = "hive build-images";
const RUN: &str = "docker run --rm --network none p-hive2.test:5000/image_web";

fn start(image: &str, dockerfile: &str) -> Option<Team> {
    let team = crate::jobs::start(
        "number_of_managers: 1",
        &format!("services:\n  web: {{image: {image}}}\n"),
    )?;
    team.ok(
        "alice",
        r"mkdir app; printf '#!/bin/sh\necho first\n' >app/start",
    );
    // The tests' home directories have no plugins of their own.
    if let Ok(directory) = std::env::var("DOCKER_CONFIG") {
        std::os::unix::fs::symlink(directory, team.stage.path("alice/.docker")).unwrap();
    }
    fs::write(team.site("alice").join("app/Dockerfile"), dockerfile).unwrap();
    if team
        .run(
            "alice",
            "DOCKER_BUILDKIT=1 docker build --help | grep -e --secret",
        )
        .0
        != 0
    {
        skip("the Docker CLI lacks buildx");
        return None;
    }
    // The engines of the tests have no default bridge.
    team.ok("alice", r#"real=$(command -v docker); mkdir ~/bin
        printf '#!/bin/sh\nexec %s "$@" --network=none\n' "$real" >~/bin/docker; chmod +x ~/bin/docker"#);
    Some(team)
}

#[test]
#[ignore = "suite buildkit"]
fn mounts_modes_and_secrets_work() {
    // hive does not pull a base that is named by a variable, so BuildKit needs the login.
    let dockerfile = "ARG BASE=p-hive2.test:5000/box:1
FROM $BASE
COPY --chmod=755 start /start
RUN --mount=type=cache,target=/cache echo >>/cache/builds; wc -l </cache/builds >/builds
RUN --mount=type=secret,id=token --mount=type=secret,id=other cat /run/secrets/* | tee /dev/stderr | wc -c >/length
";
    let Some(team) = start("{build: app, secrets: [token]}", dockerfile) else {
        return;
    };
    team.stage.sh(2, "docker rmi p-hive2.test:5000/box:1");
    team.fails("alice", BUILD, "hive secret set token");
    team.ok(
        "alice",
        "echo s3cret | hive secret set token; echo unlisted | hive secret set other; hive check",
    );
    team.fails(
        "alice",
        "mkdir ~/old; ln -s /bin/false ~/old/docker; PATH=~/old:$PATH hive build-images",
        "docker-buildx",
    );
    let output = team.ok(
        "alice",
        "DOCKER_CONTEXT=absent BUILDX_BUILDER=absent hive build-images",
    );
    assert!(
        output.contains("(hidden)") && !output.contains("s3cret"),
        "{output}"
    );
    let content = || {
        team.stage.sh(
            2,
            &format!("{RUN} sh -ec '/start; cat /builds /length; test ! -s /run/secrets/token'"),
        )
    };
    assert_eq!(content(), "first\n1\n7");
    assert_has(&team.ok("alice", BUILD), &["up to date"]);
    team.ok("alice", "sed -i s/first/again/ app/start; hive apply --yes");
    assert_eq!(content(), "again\n2\n7");
    assert!(!team.inspect("web", "{{json .Spec}}").contains("token"));
    team.fails(
        "alice",
        "echo RUN exit 9 >>app/Dockerfile; hive build-images",
        "image_web was not pushed",
    );
    assert_eq!(
        team.run("alice", "grep -rl s3cret .hive"),
        (1, String::new())
    );
}

#[test]
#[ignore = "suite buildkit"]
fn here_documents_work_or_name_the_engine_that_they_need() {
    let dockerfile = "FROM p-hive2.test:5000/box:1\nCOPY <<END /a\nfrom os import path\nEND\nRUN <<END\ncp /a /b\nEND\n";
    let Some(team) = start("{build: app}", dockerfile) else {
        return;
    };
    if team
        .stage
        .sh(2, "docker version -f '{{.Server.Version}}'")
        .starts_with("20.")
    {
        team.fails("alice", BUILD, "Docker 23");
    } else {
        team.ok("alice", BUILD);
        assert_eq!(
            team.stage.sh(2, &format!("{RUN} sh -c 'cat /b'")),
            "from os import path"
        );
    }
}

#[test]
#[ignore = "suite buildkit"]
fn the_advised_prune_empties_the_cache_and_keeps_the_images() {
    let dockerfile = "FROM p-hive2.test:5000/box:1
RUN --mount=type=cache,target=/cache echo >>/cache/builds; wc -l </cache/builds >/builds
";
    let Some(team) = start("{build: app}", dockerfile) else {
        return;
    };
    let sh = |script: &str| team.stage.sh(2, script);
    let cached = "find p-hive2/var/lib/docker -name builds -size 1c";
    team.ok("alice", BUILD);
    assert_ne!(sh(cached), "");
    sh("echo y | docker builder prune --all");
    assert_eq!(sh(cached), "");
    assert_eq!(sh(&format!("{RUN} sh -c 'cat /builds'")), "1");
    assert_has(&team.ok("alice", BUILD), &["up to date"]);
}
