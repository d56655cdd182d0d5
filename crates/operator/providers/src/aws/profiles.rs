//! Selects the profile of `~/.aws/config` and `~/.aws/credentials`.

use anyhow::Result;
use aws_types::os_shim_internal::{Env, Fs};

use crate::cloud::http::{environment, expand_home};
use crate::cloud::tls::Bundle;
use crate::output;

/// The profile's name. The SDK does not know `AWS_DEFAULT_PROFILE`.
pub fn selected() -> Option<String> {
    let name = environment(&["AWS_PROFILE", "AWS_DEFAULT_PROFILE"]);
    if environment(&["AWS_DEFAULT_PROFILE"]).is_some_and(|other| Some(other) != name) {
        output::warn(
            "ignoring AWS_DEFAULT_PROFILE, which some tools prefer, because AWS_PROFILE is set",
        );
    }
    name
}

/// `AWS_CA_BUNDLE`, or else the profile's `ca_bundle`.
pub async fn ca_bundle(profile: Option<String>) -> Result<Option<Bundle>> {
    let (fs, env, files) = (Fs::real(), Env::real(), Default::default());
    let profiles = aws_config::profile::load(&fs, &env, &files, profile.map(Into::into)).await;
    // A syntax error matters only if the credentials come from the files, and the SDK reports it then.
    let path = environment(&["AWS_CA_BUNDLE"])
        .or_else(|| Some(profiles.ok()?.get("ca_bundle")?.to_owned()));
    path.map(|path| Bundle::read("AWS CA bundle", &expand_home(&path)))
        .transpose()
}
