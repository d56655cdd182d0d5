//! Reads `operators` and `keep_running_tag`.

use std::collections::BTreeMap;

use hive_access::operators::{Operator, Role, can_decrypt, is_name};

use super::operator_keys::{self, Mistake};
use crate::yaml::fields::Fields;
use crate::yaml::report::Report;
use crate::yaml::tree::{Entry, Node, Value};

const KEYS: &[&str] = &["role", "keys", "services"];
const NAME_RULE: &str = "use up to 64 letters, digits and `._-@`, starting with a letter or digit";
/// Each key is in every seed, which a cloud's user data has to hold.
const MAX_KEYS: usize = 200;
/// The RSA keys that age encrypts to.
const RSA_BITS: std::ops::RangeInclusive<usize> = 2048..=4096;

/// The stage's operators, sorted by name.
pub(super) fn read(stage: &Fields<'_>, report: &mut Report<'_>) -> Vec<Operator> {
    let Some(entry) = stage.entry("operators") else {
        return Vec::new();
    };
    let errors = report.errors();
    let all = Fields::open_any(&entry.node, entry.place, "`operators`", report);
    let mut owners = BTreeMap::new();
    let entries = all.iter().flat_map(Fields::entries);
    let mut operators =
        Vec::from_iter(entries.filter_map(|entry| operator(entry, &mut owners, report)));
    operators.sort_by(|a, b| a.name.cmp(&b.name));
    let decrypts = |operator: &Operator| {
        operator.role == Role::Admin && operator.keys.iter().any(|key| can_decrypt(key))
    };
    if owners.len() > MAX_KEYS {
        report.error(
            entry.place,
            format!("`operators` has more than {MAX_KEYS} keys"),
            "remove some",
        );
    } else if report.errors() == errors && !operators.iter().any(decrypts) {
        report.error(
            entry.place,
            "no operator could decrypt the stage's keys",
            "list one with `role: admin` and an ssh-ed25519 or ssh-rsa key",
        );
    }
    operators
}

/// `owners` has the name for each key that was read so far.
fn operator(
    entry: &Entry,
    owners: &mut BTreeMap<String, String>,
    report: &mut Report<'_>,
) -> Option<Operator> {
    let name = &entry.key;
    if !is_name(name) {
        report.error(
            entry.place,
            format!("{name:?} is not a valid operator name"),
            NAME_RULE,
        );
    }
    let fields = Fields::open(
        &entry.node,
        entry.place,
        format!("operator `{name}`"),
        KEYS,
        report,
    )?;
    let mut keys = Vec::new();
    let listed = fields.required("keys", "[ssh-ed25519 AAAA…]", report)?;
    if items(listed).is_empty() {
        report.error(
            listed.place,
            format!("operator `{name}` has no key"),
            "add one, or remove the operator",
        );
    }
    let is_admin = fields.entry("role").and_then(|role| role.node.as_text()) == Some("admin");
    let mut last_line = None;
    for node in items(listed) {
        let follows_key = last_line.take() == Some(node.place.line);
        let found = match operator_keys::read(node, follows_key) {
            Ok(found) => found,
            Err(Mistake { cause, help }) => {
                // An excerpt could show a private key.
                let place = report.shown(node.place);
                report.error_anywhere(format!("{place}: a key of operator `{name}` {cause}"), help);
                continue;
            }
        };
        last_line = Some(node.place.line);
        for key in found {
            let bits = operator_keys::rsa_bits(&key);
            if let Some(bits) = bits.filter(|bits| is_admin && !RSA_BITS.contains(bits)) {
                report.error(
                    node.place,
                    format!("an RSA key of administrator `{name}` has {bits} bits"),
                    "the stage's keys can be encrypted to 2048 to 4096 bits; create a key with `ssh-keygen -t ed25519`",
                );
            }
            if let Some(owner) = owners.insert(key.clone(), name.clone()) {
                report.error(
                    node.place,
                    format!("operator `{owner}` already has this key"),
                    "list each key once",
                );
            }
            keys.push(key);
        }
    }
    let node = &fields.required("role", "viewer", report)?.node;
    let Some(role) = node.as_text().and_then(Role::named) else {
        report.error(
            node.place,
            format!("operator `{name}` has an unknown role"),
            "write admin, deployer or viewer",
        );
        return None;
    };
    let services = service_names(&fields, "services", report);
    match (role, fields.entry("services")) {
        (Role::Deployer, listed) if listed.is_none_or(|entry| items(entry).is_empty()) => {
            report.error(
                entry.place,
                format!("deployer `{name}` has no services"),
                "add `services: [web]`",
            );
        }
        (Role::Admin | Role::Viewer, Some(listed)) => {
            report.error(
                listed.place,
                "`services` applies only to deployers",
                "remove it, or write `role: deployer`",
            );
        }
        _ => {}
    }
    Some(Operator {
        name: name.clone(),
        role,
        keys,
        services,
    })
}

/// A list, or a single value in its place.
fn items(entry: &Entry) -> &[Node] {
    match &entry.node.value {
        Value::List(items) => items,
        _ => std::slice::from_ref(&entry.node),
    }
}

/// The service names under `key`.
pub(super) fn service_names(
    fields: &Fields<'_>,
    key: &str,
    report: &mut Report<'_>,
) -> Vec<String> {
    let mut names = Vec::new();
    for node in fields.entry(key).into_iter().flat_map(items) {
        match node.as_text().filter(|name| is_name(name)) {
            Some(name) => names.push(name.to_owned()),
            None => report.error(
                node.place,
                format!("`{key}` has an invalid service name"),
                "list each service by its full name",
            ),
        }
    }
    names
}

#[cfg(test)]
mod tests {
    use crate::{SourceFile, StageName};

    const KEY: &str =
        "ssh-ed25519 AAAAC3NzaC1lZDI1NTE5AAAAIAEBAQEBAQEBAQEBAQEBAQEBAQEBAQEBAQEBAQEBAQEB";

    fn parse(operators: &str) -> Result<usize, String> {
        let operators = operators
            .replace("KEY", KEY)
            .replace("K\\EY", "KEY")
            .replace("OTHER", &KEY.replace("EBAQEBAQEBAQEB", "ICAgICAgICAgIC"));
        let text = format!(
            "plugin: hive_inventory\nname: test\nstages:\n  private:\n    provider: qemu\n    cidr: 192.0.2.0/24\n    operators: {operators}\n"
        );
        let path = "inventory/hive.yml".into();
        let parsed =
            crate::parse(&[SourceFile { path, text }]).map_err(|errors| errors.to_string())?;
        let operators = &parsed.site.stage(&StageName::Private).unwrap().operators;
        Ok(operators.iter().map(|operator| operator.keys.len()).sum())
    }

    fn rsa(bits: usize) -> String {
        use base64::Engine as _;
        let length = u32::try_from(bits / 8 + 1).unwrap().to_be_bytes();
        let head = b"\0\0\0\x07ssh-rsa\0\0\0\x03\x01\0\x01".as_slice();
        let blob = [head, &length, &[0], &vec![0xc1; bits / 8]].concat();
        let data = base64::engine::general_purpose::STANDARD.encode(blob);
        format!("ssh-rsa {data}")
    }

    #[test]
    fn each_line_of_a_value_is_a_key() {
        for keys in [
            r#""KEY a\r\n\r\n# laptop\r\nOTHER\r\n""#,
            r#"["\ufeffKEY Example, Bob", 'OTHER work: laptop']"#,
            "[[KEY, OTHER]]",
            &format!("[{}, {}]", rsa(2048), rsa(4096)),
        ] {
            let operators = format!("{{a: {{role: admin, keys: {keys}}}}}");
            assert_eq!(parse(&operators), Ok(2), "{keys}");
        }
    }

    #[test]
    fn an_unusable_key_is_refused_with_its_cause() {
        for (keys, cause) in [
            ("KEY OTHER", "several keys"),
            ("'KEY a, OTHER b'", "several keys"),
            ("'KEY,OTHER'", "several keys"),
            ("'---- BEGIN SSH2 PUBLIC K\\EY hunter2'", "ssh-keygen -i -f"),
            ("'-----BEGIN PUBLIC K\\EY----- hunter2'", "-m PKCS8"),
            (
                "'-----BEGIN OPENSSH PRIVATE K\\EY----- hunter2'",
                "private key",
            ),
            ("'PuTTY-User-Key-File-3: hunter2'", "private key"),
            ("ssh-ed25519-cert-v01@openssh.com hunter2", "certificate"),
            ("ssh-dss AAAAhunter2", "DSA"),
            (&KEY[..KEY.len() - 4], "damaged"),
            ("ssh-rsa AAAAB3NzaC1yc2EAAAADAQAB", "damaged"),
            (&KEY[12..], "lacks its type"),
            ("no-pty KEY", "options"),
            ("SHA256:hunter2", "fingerprint"),
            ("~/.ssh/id_ed25519.pub", "name of a file"),
            ("KEY Example, hunter2", "split at `,`"),
            ("KEY work: hunter2", "split at `: `"),
            ("''", "is empty"),
            (&rsa(768), "too short"),
            (&rsa(1024), "has 1024 bits"),
            (&rsa(8192), "has 8192 bits"),
        ] {
            let error = parse(&format!("{{a: {{role: admin, keys: [{keys}]}}}}")).unwrap_err();
            assert!(
                error.contains(cause) && error.contains("hive.yml:7") && !error.contains("hunter2"),
                "{keys}: {error}"
            );
        }
    }

    #[test]
    fn mistakes_are_reported_with_their_line() {
        assert_eq!(
            parse(
                "{a: {role: admin, keys: KEY}, ci: {role: deployer, keys: [OTHER], services: web}}"
            ),
            Ok(2)
        );
        for (operators, message) in [
            ("{}", "no operator could decrypt"),
            ("[a]", "must be a mapping"),
            (
                "{a: {role: viewer, keys: KEY}}",
                "no operator could decrypt",
            ),
            ("{a: {role: root, keys: KEY}}", "unknown role"),
            ("{a: {keys: KEY}}", "`role`"),
            ("{a: {role: admin, keys: []}}", "has no key"),
            (
                "{a: {role: admin, keys: [hunter2]}}",
                "not an ssh public key",
            ),
            (
                "{'a b': {role: admin, keys: KEY}}",
                "not a valid operator name",
            ),
            (
                "{a: {role: admin, keys: KEY}, b: {role: viewer, keys: KEY}}",
                "already has this key",
            ),
            (
                "{a: {role: admin, keys: KEY, services: [web]}}",
                "only to deployers",
            ),
            ("{a: {role: deployer, keys: KEY}}", "has no services"),
            (
                "{a: {role: deployer, keys: KEY, services: ['web; id']}}",
                "invalid service name",
            ),
        ] {
            let error = parse(operators).unwrap_err();
            assert!(
                error.contains(message)
                    && error.contains("hive.yml:7")
                    && !error.contains("hunter2"),
                "{error}"
            );
        }
    }
}
