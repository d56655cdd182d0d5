//! Differential test against PyYAML with libyaml, which is what Ansible parses with.

use std::io::Write;
use std::process::{Command, Stdio};

use serde_json::Value;

const WORDS: &str = "y Y n N yes Yes YES yEs no No nO on On ON oN off OFF oFF true True tRue FALSE null Null NULL nUll ~ \
    1.0e3 1.0e+3 1.0E-3 1e+3 .5e+1 0x1F 0X1F 0_x1 0x_1 0b101 0o17 -0x1f 1_000.5 inf nan .iNf 1.2.3 2024-02-29";

const LAYOUTS: &[&str] = &[
    "v: \"a\nb\n\nc\"\n",
    "v:\n  k: 'it''s\n  b\nc'\n  l: 1\n",
    "v:\n- - k: \"a\\\nb\nc\"\n",
    "v:\n  k: \"a\n\tb\"\n",
    "v: \"é\r\nb\"\r\n",
    "v:\n  k: [\n  a,\nb\n]\n",
    "v:\n  k: {\n  a: 'x\ny',\n}\n",
    "v:\n  k: [\n\ta,\n\tb c,\n\t]\n",
    "v:\n  k: [a\nb]\n",
    "v: \"a\"# comment\n",
    "v: [a]# comment\n",
    "v: |# comment\n  a\n",
    "v:\ta\n",
    "v: [cat, -]\n",
    "v:\n  k:\n  |\n   a\n",
    "v: [a,#c\n b]\n",
    "v: [-, a]\n",
    "v: {\"a\":[1]}\n",
    "v: |\n  a",
    "v: >\n  a\n  \tb\n",
    "v: |\nw: 1\n",
    "\u{feff}v: 12\n",
    "v: [!!str 1, !!int '2', !!bool 'yes', !!float '1.5', !!str , '', 'no']\n",
    "a: &a {x: 1, y: 1}\nb: &b {x: 2, z: 2}\nv: {y: 3, <<: [*a, *b]}\n",
    "a: &a {x: 1, y: 1}\nb: &b {x: 2}\nv:\n  <<: *a\n  <<: *b\n",
    "a: &a 1\nv: {'<<': *a}\n",
    "a: &a key\nv:\n  *a : 1\n",
    "a: &a key\nv:\n  *a: 1\n",
    "v: &empty\nw: *empty\n",
];

#[test]
fn scalars_and_layouts_match_pyyaml() {
    let python = match hive_testkit::venv(&["PyYAML==6.0.3"]) {
        Ok(venv) => venv.join("bin/python"),
        Err(reason) => return hive_testkit::skip(reason),
    };
    // Every string of up to four characters that numbers are made of.
    let mut level = vec![String::new()];
    let mut scalars: Vec<String> = WORDS.split(' ').map(str::to_owned).collect();
    for _ in 0..4 {
        level = level
            .iter()
            .flat_map(|start| "018._+-e".chars().map(move |c| format!("{start}{c}")))
            .collect();
        scalars.extend(level.iter().filter(|text| *text != "-").cloned());
    }
    let mut documents: Vec<String> = scalars
        .chunks(50)
        .map(|chunk| format!("v:\n- {}\n", chunk.join("\n- ")))
        .collect();
    documents.extend(LAYOUTS.iter().map(|text| (*text).to_owned()));
    documents.push(format!("a: &a {{k: 1}}\nv: [{}]\n", "*a, ".repeat(500)));
    documents.push(format!("v:\n{}- 1\n", "# comment\n".repeat(500)));

    let script = "import json, sys, yaml\nprint(json.dumps([yaml.load(d, yaml.CSafeLoader)['v'] for d in json.load(sys.stdin.buffer)], default=str))";
    let mut child = Command::new(python)
        .args(["-c", script])
        .stdin(Stdio::piped())
        .stdout(Stdio::piped())
        .spawn()
        .unwrap();
    child
        .stdin
        .take()
        .unwrap()
        .write_all(&serde_json::to_vec(&documents).unwrap())
        .unwrap();
    let expected: Vec<Value> =
        serde_json::from_slice(&child.wait_with_output().unwrap().stdout).unwrap();
    assert_eq!(expected.len(), documents.len());
    let differences: Vec<String> = documents
        .iter()
        .zip(expected)
        .filter_map(|(text, expected)| match super::variable(text) {
            Ok(found) if found == expected => None,
            Ok(found) => Some(format!("{text:?}: {found}, expected {expected}")),
            Err(error) => Some(format!("{text:?}: {error}")),
        })
        .collect();
    assert!(differences.is_empty(), "{}", differences.join("\n"));
}
