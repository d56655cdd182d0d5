//! Proxy settings and the environment variables that they result in.

use std::collections::BTreeMap;
use std::net::Ipv4Addr;

use anyhow::{Context, Result, ensure};
use hive_site::Stage;
use reqwest::Url;
use serde::Deserialize;

/// The inventory variable `hive_proxy`: a proxy that the hosts reach directly.
#[derive(Debug, Clone, Default, Deserialize)]
#[serde(default, deny_unknown_fields, rename_all = "SCREAMING_SNAKE_CASE")]
pub struct Standing {
    #[serde(alias = "http_proxy")]
    http_proxy: String,
    #[serde(alias = "https_proxy")]
    https_proxy: String,
    #[serde(alias = "no_proxy")]
    no_proxy: String,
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
        let values = [
            ("http_proxy", self.http.as_ref().map(text)),
            ("https_proxy", Some(text(&self.https))),
            (
                "no_proxy",
                Some([&self.bypass, services].concat().join(",")),
            ),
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
    let valid =
        |url: &Url| is_plain(text) && matches!(url.scheme(), "http" | "https") && url.path() == "/";
    url.filter(valid).map(Some).with_context(|| {
        format!("{what} must be HOST:PORT or http://[USER:PASSWORD@]HOST:PORT, with special characters percent-encoded")
    })
}

#[cfg(test)]
mod tests {
    use hive_site::{SourceFile, StageName};
    use serde_json::{Value, json};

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
        ] {
            assert!(!format!("{:#}", proxy(json!({}), Some(bad)).unwrap_err()).contains("secret"));
        }
        assert!(proxy(json!({"HTTP_PROXI": "h:1"}), None).is_err());
    }
}
