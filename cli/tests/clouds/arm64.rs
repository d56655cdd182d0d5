//! arm64 stages. The emulators refuse an instance whose image has another architecture.

use hive_testkit::cloud::{AZURE, GCP};

use crate::fixture::{Site, with};

fn launch(site: &Site<'_>, instance_type: &str) {
    const RECORD: &str = ".hive/private/images/hive.json";
    site.stage(1, "image: {architecture: arm64}");
    site.fails("build-infra", "is not arm64; choose one such as");
    site.edit(site.vendor.instance_types[0], instance_type);
    for command in ["publish", "build-infra"] {
        site.fails(command, "the baked image is for amd64");
    }
    site.write(
        RECORD,
        site.read(RECORD)
            .replace(r#""kernel":"""#, r#""kernel":"6.12-cloud-arm64""#),
    );
    site.ok("build-infra");
    assert_eq!(site.cloud.state().instances[0].instance_type, instance_type);

    site.stage(2, "");
    site.bake(2);
    site.fails("build-infra", "a stage cannot change its architecture");
    if site.vendor.provider == "azure" {
        site.fails("publish", "gallery holds arm64 images");
        site.ok("build-infra -D --yes");
        site.ok("publish");
    }
}

#[cfg(feature = "aws")]
#[test]
fn aws() {
    with(&hive_testkit::cloud::AWS, |site| launch(site, "t4g.medium"));
}

#[test]
fn gcp() {
    with(&GCP, |site| launch(site, "t2a-standard-1"));
}

#[test]
fn azure() {
    with(&AZURE, |site| launch(site, "Standard_D2ps_v5"));
}
