//! Reads `~/.aws/config` and `~/.aws/credentials` as botocore does.
//!
//! The SDK's parser rejects indented keys, `key: value` and a byte order mark, and its error names no
//! line. It therefore gets a normalized copy.

use std::fs;

use anyhow::{Result, anyhow};
use aws_config::ConfigLoader;

use crate::cloud::http::{environment, expand_home};
use crate::cloud::tls::Bundle;
use crate::output;

pub struct Profiles {
    name: Option<String>,
    config: String,
    credentials: String,
    /// A syntax error, which matters only if no other credentials are found.
    pub error: Option<anyhow::Error>,
}

impl Profiles {
    pub fn read() -> Self {
        let mut error = None;
        let mut read = |variable, default: &str, is_config| {
            let path = expand_home(&environment(&[variable]).unwrap_or_else(|| default.into()));
            let text = String::from_utf8_lossy(&fs::read(&path).unwrap_or_default()).into_owned();
            normalize(&text, is_config).unwrap_or_else(|line| {
                error = Some(anyhow!(
                    "{}:{line}: expected `[PROFILE]`, or `KEY = VALUE` below one",
                    path.display()
                ));
                // The SDK must fail too, rather than go on to another account's credentials.
                "invalid".into()
            })
        };
        let name = environment(&["AWS_PROFILE", "AWS_DEFAULT_PROFILE"]);
        if environment(&["AWS_DEFAULT_PROFILE"]).is_some_and(|other| Some(other) != name) {
            output::warn(
                "ignoring AWS_DEFAULT_PROFILE, which some tools prefer, because AWS_PROFILE is set",
            );
        }
        Self {
            name: name.as_deref().map(identifier),
            config: read("AWS_CONFIG_FILE", "~/.aws/config", true),
            credentials: read("AWS_SHARED_CREDENTIALS_FILE", "~/.aws/credentials", false),
            error,
        }
    }

    #[allow(
        deprecated,
        reason = "the loader takes these types, whose new names are in another crate"
    )]
    pub fn configure(&self, loader: ConfigLoader) -> ConfigLoader {
        use aws_config::profile::profile_file::{ProfileFileKind, ProfileFiles};
        let files = ProfileFiles::builder()
            .with_contents(ProfileFileKind::Config, &self.config)
            .with_contents(ProfileFileKind::Credentials, &self.credentials);
        let loader = loader.profile_files(files.build());
        match &self.name {
            Some(name) => loader.profile_name(name),
            None => loader,
        }
    }

    /// `AWS_CA_BUNDLE`, or else the profile's `ca_bundle`.
    pub fn ca_bundle(&self) -> Result<Option<Bundle>> {
        let name = self.name.as_deref().unwrap_or("default");
        let headers = [format!("[{name}]"), format!("[profile {name}]")];
        let in_profile = |text: &str| {
            let lines = text
                .lines()
                .skip_while(|line| !headers.iter().any(|header| header == line));
            let mut keys = lines.skip(1).take_while(|line| !line.starts_with('['));
            keys.find_map(|line| Some(line.strip_prefix("ca_bundle = ")?.to_owned()))
        };
        let path = environment(&["AWS_CA_BUNDLE"])
            .or_else(|| in_profile(&self.credentials))
            .or_else(|| in_profile(&self.config));
        path.map(|path| Bundle::read("AWS CA bundle", &expand_home(&path)))
            .transpose()
    }
}

/// The SDK ignores a profile whose name has a space or another unusual character.
fn identifier(name: &str) -> String {
    let encode = |byte: u8| match byte.is_ascii_alphanumeric() || b"_-/.@:+".contains(&byte) {
        true => char::from(byte).to_string(),
        false => format!("%{byte:02X}"),
    };
    name.bytes().map(encode).collect()
}

/// Follows Python's configparser, in which a line continues a value only if it is indented more than its key.
/// The error is a line number.
fn normalize(text: &str, is_config: bool) -> Result<String, usize> {
    let mut result = String::new();
    // The indentation of the last key, and whether it starts a nested block.
    let mut key: Option<(usize, bool)> = None;
    for (line, number) in text.trim_start_matches('\u{feff}').lines().zip(1..) {
        let (indent, line) = (line.len() - line.trim_start().len(), line.trim());
        if line.is_empty() || line.starts_with(['#', ';']) {
            continue;
        }
        if let Some((_, is_block)) = key.filter(|(outer, _)| indent > *outer) {
            if is_block && !line.contains('=') {
                return Err(number);
            }
            result += &format!(" {line}\n");
        } else if let Some((name, _)) = line
            .strip_prefix('[')
            .and_then(|rest| rest.rsplit_once(']'))
        {
            key = None;
            result += &match name.strip_prefix("profile ") {
                _ if !is_config => format!("[{}]\n", identifier(name)),
                Some(name) => format!(
                    "[profile {}]\n",
                    identifier(name.trim().trim_matches(['"', '\'']))
                ),
                None => format!("[{name}]\n"),
            };
        } else {
            let pair = line
                .split_once(['=', ':'])
                .filter(|(name, _)| !name.is_empty() && !result.is_empty());
            let (name, value) = pair.ok_or(number)?;
            key = Some((indent, value.is_empty()));
            result += &match name.trim().to_lowercase().as_str() {
                "source_profile" => format!("source_profile = {}\n", identifier(value.trim())),
                name => format!("{name} = {}\n", value.trim()),
            };
        }
    }
    Ok(result)
}
