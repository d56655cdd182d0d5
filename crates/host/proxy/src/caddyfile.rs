//! The comments through which `hive_site::service::https` describes a Caddyfile, and the names in them.

use std::net::IpAddr;

fn values<'t>(caddyfile: &'t str, prefix: &'static str) -> impl Iterator<Item = &'t str> {
    let lines = caddyfile.lines();
    lines.filter_map(move |line| line.strip_prefix(prefix)?.split(' ').next())
}

/// The names that need a certificate.
pub(crate) fn certificate_names(caddyfile: &str) -> impl Iterator<Item = &str> {
    values(caddyfile, "# certificate: ")
}

/// The names whose address does not change while their service exists.
pub(crate) fn stable_names(caddyfile: &str) -> impl Iterator<Item = &str> {
    values(caddyfile, "# stable name: ")
}

/// The proxy's virtual IPs.
pub(crate) fn addresses(caddyfile: &str) -> Vec<IpAddr> {
    let all = values(caddyfile, "# address: ");
    all.filter_map(|text| text.parse().ok()).collect()
}

/// The wildcard that would cover a name.
pub(crate) fn wildcard_of(name: &str) -> Option<String> {
    let (label, parent) = name.split_once('.')?;
    (label != "*").then(|| format!("*.{parent}"))
}

/// How Caddy spells a name in a path.
pub(crate) fn file_name(name: &str) -> String {
    name.replace('*', "wildcard_").replace(':', "-")
}

/// Caddy 2.6 lacks one option, and spells the arguments of snippets differently. Line numbers stay the same.
pub(crate) fn for_old_caddy(caddyfile: &str) -> String {
    let is_known = |line: &str| !line.trim_start().starts_with("stream_close_delay ");
    let lines = caddyfile.split_inclusive('\n');
    let text = String::from_iter(lines.map(|line| if is_known(line) { line } else { "\n" }));
    (0..10).fold(text, |text, index| {
        text.replace(&format!("{{args[{index}]}}"), &format!("{{args.{index}}}"))
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_comments_of_release_0_4_are_understood() {
        let text = "# certificate: a.example local\n# certificate: *.b.example\nrespond # certificate: c\n";
        let names = Vec::from_iter(certificate_names(text));
        assert_eq!(names, ["a.example", "*.b.example"]);
    }

    #[test]
    fn the_old_caddy_gets_the_same_lines() {
        let text = "a {args[0]} {args[1]}\n\tstream_close_delay 24h\nb\n";
        assert_eq!(for_old_caddy(text), "a {args.0} {args.1}\n\nb\n");
    }
}
