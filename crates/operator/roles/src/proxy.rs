//! Proxy settings and the environment variables that they result in.

use std::collections::BTreeMap;
use std::net::Ipv4Addr;

use anyhow::{Context, Result, bail, ensure};
use hive_site::Stage;
use reqwest::Url;
use serde::Deserialize;
use serde_json::Value;

/// The inventory variable `hive_proxy`: a proxy that the hosts reach directly.
#[derive(Debug, Clone, Default, Deserialize)]
#[serde(try_from = "BTreeMap<String, Value>")]
pub struct Standing {
    http_proxy: String,
    https_proxy: String,
    no_proxy: String,
}

impl TryFrom<BTreeMap<String, Value>> for Standing {
    type Error = anyhow::Error;

    /// Errors do not repeat values, which may contain passwords.
    fn try_from(entries: BTreeMap<String, Value>) -> Result<Self> {
        let mut standing = Self::default();
        for (key, value) in entries {
            let field = match key.to_uppercase().as_str() {
                "HTTP_PROXY" => &mut standing.http_proxy,
                "HTTPS_PROXY" => &mut standing.https_proxy,
                "NO_PROXY" => &mut standing.no_proxy,
                _ => bail!(
                    "hive_proxy.{key} is not supported; the keys are HTTP_PROXY, HTTPS_PROXY and NO_PROXY"
                ),
            };
            let text = match value {
                Value::Null => continue,
                Value::Array(items) if key.eq_ignore_ascii_case("NO_PROXY") => {
                    Option::<Vec<&str>>::from_iter(items.iter().map(Value::as_str))
                        .map(|names| names.join(","))
                }
                value => value.as_str().map(str::to_owned),
            };
            let text = text.with_context(|| format!("hive_proxy.{key} must be a string"))?;
            if field.is_empty() {
                *field = text;
            } else {
                ensure!(
                    text.is_empty() || *field == text,
                    "hive_proxy has different values for {key} in upper and lower case; keep one"
                );
            }
        }
        Ok(standing)
    }
}

/// A port on every host that ssh forwards to the operator's proxy.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Forward {
    /// The port on the hosts.
    pub port: u16,
    /// `HOST:PORT` as the operator's machine sees it.
    pub target: String,
}

/// A stage's validated proxy settings.
#[derive(Debug, Clone)]
pub struct Proxy {
    http: Option<Url>,
    https: Url,
    bypass: Vec<String>,
    /// Set if the proxy is reached through ssh.
    pub forward: Option<Forward>,
}

impl Proxy {
    /// Combines `hive_proxy` with the variables `http_proxy` (`forwarded`), which takes precedence,
    /// and `http_proxy_port`. Returns `None` if no proxy is set.
    ///
    /// # Errors
    /// A value is invalid. The message does not repeat URLs, which may contain passwords.
    pub fn new(
        stage: &Stage,
        standing: &Standing,
        forwarded: Option<&str>,
        port: u16,
    ) -> Result<Option<Self>> {
        let forwarded = url("the variable http_proxy", forwarded.unwrap_or_default())?;
        let http = forwarded
            .clone()
            .or(url("hive_proxy.HTTP_PROXY", &standing.http_proxy)?);
        let https = forwarded
            .clone()
            .or(url("hive_proxy.HTTPS_PROXY", &standing.https_proxy)?);
        let Some(https) = https.or(http.clone()) else {
            return Ok(None);
        };
        let mut bypass = vec!["localhost".to_owned(), "127.0.0.1".to_owned()];
        for host in stage.hosts() {
            bypass.extend([
                host.name.clone(),
                host.short_name().to_owned(),
                host.private_ip.to_string(),
            ]);
        }
        for name in standing
            .no_proxy
            .split([',', ' ', '\n'])
            .filter(|name| !name.is_empty())
        {
            ensure!(
                is_plain(name),
                "hive_proxy.NO_PROXY: {name:?} is not a host, domain or network"
            );
            bypass.push(name.to_owned());
        }
        let forward = forwarded.map(|url| Forward {
            port,
            target: address(&url),
        });
        Ok(Some(Self {
            http,
            https,
            bypass,
            forward,
        }))
    }

    /// The variables, in both cases, for programs that use the forwarded port of `host`, if any.
    /// The stage's hosts and `services` bypass the proxy.
    pub fn environment(&self, host: Ipv4Addr, services: &[String]) -> BTreeMap<String, String> {
        let text = |url: &Url| {
            let address = self.forward.as_ref().map_or_else(
                || address(url),
                |forward| format!("{host}:{}", forward.port),
            );
            let login = url
                .authority()
                .split_inclusive('@')
                .find(|part| part.ends_with('@'));
            format!("{}://{}{address}", url.scheme(), login.unwrap_or_default())
        };
        // curl and Python take `*` for a wildcard only if it is the whole value.
        let bypass = match self.bypass.iter().any(|name| name == "*") {
            true => "*".to_owned(),
            false => [&self.bypass, services].concat().join(","),
        };
        let values = [
            ("http_proxy", self.http.as_ref().map(text)),
            ("https_proxy", Some(text(&self.https))),
            ("no_proxy", Some(bypass)),
        ];
        let set = values
            .into_iter()
            .filter_map(|(name, value)| Some((name, value?)));
        set.flat_map(|(name, value)| {
            [
                (name.to_uppercase(), value.clone()),
                (name.to_owned(), value),
            ]
        })
        .collect()
    }
}

fn address(url: &Url) -> String {
    format!(
        "{}:{}",
        url.host_str().unwrap_or_default(),
        url.port_or_known_default().unwrap_or(80)
    )
}

/// Whether text needs no quoting in `/etc/environment`, whose readers quote differently.
fn is_plain(text: &str) -> bool {
    text.chars()
        .all(|c| c.is_ascii_alphanumeric() || "-._~:/@%[]*+!".contains(c))
}

fn url(what: &str, text: &str) -> Result<Option<Url>> {
    let text = text.trim();
    if text.is_empty() {
        return Ok(None);
    }
    let scheme = if text.contains("://") { "" } else { "http://" };
    let url = Url::parse(&format!("{scheme}{text}")).ok();
    let is_escape = |rest: &str| rest.bytes().take(2).filter(u8::is_ascii_hexdigit).count() == 2;
    let valid = |url: &Url| {
        is_plain(text)
            && text.split('%').skip(1).all(is_escape)
            && matches!(url.scheme(), "http" | "https")
            && url.path() == "/"
    };
    url.filter(valid).map(Some).with_context(|| {
        format!("{what} must be HOST:PORT or http://[USER:PASSWORD@]HOST:PORT, with special characters percent-encoded")
    })
}

#[cfg(test)]
mod tests {
    use hive_site::{SourceFile, StageName};
    use serde_json::json;

    use super::*;

    fn proxy(standing: Value, forwarded: Option<&str>) -> Result<Option<Proxy>> {
        let text = "plugin: hive_inventory\nname: a.test\nstages: {private: {provider: qemu, cidr: 192.0.2.0/24}}";
        let site = hive_site::parse(&[SourceFile {
            path: "inventory/hive.yml".into(),
            text: text.into(),
        }])
        .unwrap()
        .site;
        Proxy::new(
            &site.stages[&StageName::Private],
            &serde_json::from_value(standing)?,
            forwarded,
            3128,
        )
    }

    #[test]
    fn a_standing_proxy_is_bypassed_within_the_stage() {
        let proxy = proxy(
            json!({"HTTP_PROXY": "proxy.test:80", "no_proxy": ".lan, 10.0.0.0/8"}),
            None,
        )
        .unwrap()
        .unwrap();
        let environment = proxy.environment(Ipv4Addr::LOCALHOST, &["db".into()]);
        assert_eq!(environment["HTTPS_PROXY"], "http://proxy.test:80");
        assert!(environment["no_proxy"].contains(",p-hive0.a.test,"));
        assert!(environment["no_proxy"].ends_with(",.lan,10.0.0.0/8,db"));
        assert_eq!(proxy.forward, None);
    }

    #[test]
    fn no_proxy_may_be_a_star_a_list_or_empty() {
        let bypass = |value: Value| {
            let standing = json!({"HTTP_PROXY": "h:1", "http_proxy": "h:1", "NO_PROXY": value});
            let proxy = proxy(standing, None).unwrap().unwrap();
            proxy.environment(Ipv4Addr::LOCALHOST, &["db".into()])["NO_PROXY"].clone()
        };
        assert_eq!(bypass(json!("*")), "*");
        assert!(bypass(json!([".lan", "a"])).ends_with(",.lan,a,db"));
        assert!(bypass(Value::Null).starts_with("localhost,"));
        assert!(proxy(json!({"HTTP_PROXY": "h:1", "http_proxy": "h:2"}), None).is_err());
    }

    #[test]
    fn a_forwarded_proxy_keeps_its_login() {
        let proxy = proxy(json!({}), Some("http://me:p%40ss@localhost:8888/"))
            .unwrap()
            .unwrap();
        assert_eq!(
            proxy.environment([192, 0, 2, 4].into(), &[])["http_proxy"],
            "http://me:p%40ss@192.0.2.4:3128"
        );
        assert_eq!(proxy.forward.unwrap().target, "localhost:8888");
    }

    #[test]
    fn invalid_values_are_refused_without_showing_passwords() {
        assert!(proxy(json!({"HTTP_PROXY": ""}), None).unwrap().is_none());
        for bad in [
            "u:secret@h:99999",
            "h:1\nA=secret",
            "socks5://h:1",
            "http://h/proxy.pac",
            "u:secret#@h:1",
            "u:100%secret@h:1",
        ] {
            assert!(!format!("{:#}", proxy(json!({}), Some(bad)).unwrap_err()).contains("secret"));
        }
        assert!(proxy(json!({"HTTP_PROXI": "h:1"}), None).is_err());
    }
}
