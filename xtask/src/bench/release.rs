//! The part of `cargo xtask bench deploy` that ships images: first pulls, and the time from a one-file edit to the new page.

use std::fs;
use std::time::Duration;

use super::row;
use super::site::Site;
use crate::step::{self, Result, program};

const SERVICES: &str = r#"plugin: hive_services
services:
  first: {image: {packages: [busybox]}, replicas: 0}
  second: {image: {packages: [busybox, less]}, replicas: 0}
"#;
const WEB: &str = r#"  web: {image: {build: web}, init: true, ports: ["80:80"]}"#;
const FUNCTIONS: &str = "registry=p-hive0.hive.example:5000; host() { ssh -F .hive/private/ssh_config p-hive0 \"$@\"; }";
/// The baseline of the pulls has the same files in one gzip layer, which is how 0.2.0 builds images.
const PREPARE: &str = r#"hive build-images
    host docker login -u hive --password-stdin $registry <.hive/private/registry_password
    mkdir web whole
    printf 'FROM %s/image_first\nCMD ["busybox", "httpd", "-f", "-h", "/srv"]\nCOPY index.html /srv/\n' $registry >web/Dockerfile
    set -- first second
    ls -Sr "$HIVE_CACHE"/steps/container/*/layer.tar.gz | while read -r layer; do
        zcat "$layer" >whole/layer.tar
        printf '{"os":"linux","architecture":"amd64","rootfs":{"type":"layers","diff_ids":["sha256:%.64s"]}}' \
            "$(sha256sum whole/layer.tar)" >whole/config.json
        echo '[{"Config":"config.json","Layers":["layer.tar"]}]' >whole/manifest.json
        hive images push whole whole_$1 </dev/null; shift
    done
    rm -r whole"#;
const BY_HAND: &str = r#"tar -C web -c . | host "docker build -qt $registry/image_web - && docker push -q $registry/image_web &&
    docker service update -q --with-registry-auth --image $registry/image_web web""#;

/// Replaces the services of a running site with one host.
pub fn measure(site: &Site) -> Result {
    let shell = |script: &str| -> Result<Duration> {
        let hive = site.hive(&[]);
        let script = format!("hive() {{ \"$0\" \"$@\"; }}; {FUNCTIONS}; {script}");
        let mut shell = program("sh", &["-ec", &script]);
        step::timed(
            shell
                .arg(hive.get_program())
                .current_dir(&site.folder)
                .env("HIVE_CACHE", &site.cache),
        )
    };
    fs::write(site.folder.join("inventory/services.yml"), SERVICES)
        .map_err(|e| format!("writing the services: {e}"))?;
    shell(&format!(
        "rm -rf \"$HIVE_CACHE/steps/container\"; {PREPARE}"
    ))?;
    // A host's first pull takes longer in either form, because Docker's code is not yet in memory.
    shell(
        "for name in image_first whole_first; do host \"docker pull -q $registry/$name && docker rmi $registry/$name\"; done",
    )?;
    let mut rows = Vec::new();
    for image in ["first", "second"] {
        for (prefix, form) in [("image", "hive's layers"), ("whole", "one layer")] {
            rows.push((
                format!("pull the {image} image, {form}"),
                shell(&format!("host docker pull -q $registry/{prefix}_{image}"))?,
            ));
        }
    }
    site.append("services.yml", WEB)?;
    let edit = |text: &str, deploy: &str| {
        shell(&format!(
            "echo {text} >web/index.html; {deploy}; host curl -fsS 127.0.0.1 | grep -x {text}"
        ))
    };
    edit("one", "hive apply --yes")?;
    rows.push((
        "edit to new page: hive apply".into(),
        edit("two", "hive apply --yes")?,
    ));
    // The first build by hand fills its builder's cache.
    shell("tar -C web -c . | host docker build -q -")?;
    rows.push((
        "edit to new page: docker build, push, service update".into(),
        edit("three", BY_HAND)?,
    ));
    rows.push((
        "hive status, mean of 3".into(),
        shell("for _ in 1 2 3; do hive status; done")? / 3,
    ));
    // The path of another CLI.
    if std::env::var_os("HIVE_BASELINE").is_some() {
        let took = shell("for _ in 1 2 3; do \"$HIVE_BASELINE\" status; done")?;
        rows.push(("the same with HIVE_BASELINE".into(), took / 3));
    }
    println!("\nShipping an image; software emulation, 1 CPU");
    rows.iter().for_each(|(what, took)| row(what, *took));
    Ok(())
}
