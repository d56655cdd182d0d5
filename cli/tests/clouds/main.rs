//! `publish` and `build-infra` against emulated clouds. Every cloud passes the tests in [`common`].

#![allow(clippy::unwrap_used, reason = "a test fails by panicking")]

mod arm64;
#[cfg(feature = "aws")]
mod aws;
mod azure;
mod common;
mod fixture;
mod gcp;
mod nfs;
mod openstack;
mod production;

#[cfg(not(feature = "aws"))]
#[test]
fn aws_needs_its_feature() {
    fixture::with(&hive_testkit::cloud::AWS, |site| {
        site.fails("publish", "does not support aws")
    });
    hive_testkit::skip("the AWS tests need the `aws` feature");
}
