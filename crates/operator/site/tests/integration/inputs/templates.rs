//! Templates: limits, hints and agreement with Ansible.

use serde_json::json;

use super::{assert_error, variable};

/// A chain of variables, each made of the previous one twice.
fn doubling(form: &str) -> String {
    let lines = (1..38).map(|n| {
        format!(
            "a{n}: {}\n",
            form.replace("PREVIOUS", &format!("a{}", n - 1))
                .replace("SELF", &format!("a{n}"))
        )
    });
    format!(
        "a0: &a0 {}\n{}v: '{{{{ a37 }}}}'\n",
        "x".repeat(10_000),
        lines.collect::<String>()
    )
}

#[test]
fn runaway_input_ends_with_an_error() {
    let template = |text: &str| format!("v: \"{text}\"");
    let chain = |link: &str, count| template(&format!("{{{{ 1{} }}}}", link.repeat(count)));
    let repeated = |step: &str| {
        template(&format!(
            "{{% set n = namespace(a='x') %}}{{% for i in range(999) %}}{{% set n.a = {step} %}}{{% endfor %}}"
        ))
    };
    let cases = [
        (doubling("'{{ PREVIOUS }}{{ PREVIOUS }}'"), "16 MiB"),
        (doubling("['{{ PREVIOUS }}', '{{ PREVIOUS }}']"), "16 MiB"),
        (doubling("&SELF [*PREVIOUS, *PREVIOUS]"), "128 MiB"),
        ("v: &v [*v]".into(), "contains it"),
        (
            format!("v: {}{}", "[".repeat(200), "]".repeat(200)),
            "100 levels",
        ),
        (chain("+1", 30_000), "1000 operators"),
        (chain(" | abs", 30_000), "1000 operators"),
        (chain(" | abs", 900), "400 levels"),
        (
            template(&format!("{{{{ {}nothing }}}}", "not ".repeat(999))),
            "error",
        ),
        (repeated("n.a ~ n.a"), "16 MiB"),
        (repeated("[n.a]"), "400 levels"),
        (repeated("n"), "400 levels"),
        (
            template("{{ range(99999) | join('x' * 999999) }}"),
            "16 MiB",
        ),
        (
            template("{{ ('x' * 99999) | replace('x', 'y' * 999999) }}"),
            "16 MiB",
        ),
        (
            template(
                "{% set r = range(999999) %}{% for a in r %}{% for b in r %}{% break %}{% endfor %}{% endfor %}",
            ),
            "5000000 steps",
        ),
    ];
    // The CLI evaluates on the main thread, whose stack is larger than a test thread's.
    let thread = std::thread::Builder::new().stack_size(8 << 20).spawn(|| {
        for (text, message) in cases {
            assert_error(variable(&text), "all.yml:", message);
        }
    });
    thread.unwrap().join().unwrap();
}

#[test]
fn docker_placeholders_get_a_hint_that_works() {
    assert_error(variable("v: '{{.Node.ID}}'"), "all.yml:1", "`!unsafe`");
    for value in [
        "!unsafe '{{.Node.ID}}'",
        "!unsafe >-\n  {{.Node.ID}}",
        "!unsafe &a '{{.Node.ID}}'",
        "'{% raw %}{{.Node.ID}}{% endraw %}'",
    ] {
        assert_eq!(variable(&format!("v: {value}\n")).unwrap(), "{{.Node.ID}}");
    }
    assert_eq!(
        variable("v: !unsafe\n  - '{{.A}}'\n").unwrap(),
        json!(["{{.A}}"])
    );
}

#[test]
fn an_invisible_character_is_named() {
    assert_error(
        variable("a: 1\nb:\u{a0}2\nv: 3\n"),
        "line 2, column 3",
        "no-break space (U+00A0)",
    );
}

#[test]
fn empty_matches_and_host_patterns_follow_ansible() {
    let value = |expression: &str| variable(&format!("v: \"{{{{ {expression} }}}}\"")).unwrap();
    assert_eq!(value("'éxd' | regex_replace('x*', '-')"), "-é--d-");
    assert_eq!(value("'ab' | regex_findall('.*')"), json!(["ab", ""]));
    for (pattern, hosts) in [
        ("hives", &[0, 1, 2][..]),
        ("!first_hive:hives", &[1, 2]),
        ("servers,&repository", &[3]),
        ("hives[0:1]", &[0, 1]),
        ("hives[-1]", &[2]),
        ("p-hive1*", &[1]),
        ("~p-hive[02]", &[0, 2]),
        ("missing", &[]),
    ] {
        let names: Vec<String> = hosts.iter().map(|n| format!("p-hive{n}.test")).collect();
        assert_eq!(
            value(&format!("query('inventory_hostnames', '{pattern}')")),
            json!(names),
            "{pattern}"
        );
    }
}
