//! Selects the profile of `~/.aws/config` and `~/.aws/credentials`.

use anyhow::Result;
use aws_config::profile::{ProfileFileLoadError, ProfileSet};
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

/// Parses the files. An error matters only if the credentials come from them.
pub async fn load(profile: Option<String>) -> Result<ProfileSet, ProfileFileLoadError> {
    let (fs, env, files) = (Fs::real(), Env::real(), Default::default());
    aws_config::profile::load(&fs, &env, &files, profile.map(Into::into)).await
}

/// `AWS_CA_BUNDLE`, or else the profile's `ca_bundle`.
pub fn ca_bundle(profiles: Option<&ProfileSet>) -> Result<Option<Bundle>> {
    let path =
        environment(&["AWS_CA_BUNDLE"]).or_else(|| Some(profiles?.get("ca_bundle")?.to_owned()));
    path.map(|path| Bundle::read("AWS CA bundle", &expand_home(&path)))
        .transpose()
}
