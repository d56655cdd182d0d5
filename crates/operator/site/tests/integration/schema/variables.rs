//! Generates the reference of variables, and checks it against the source.

use std::collections::BTreeSet;
use std::fmt::Write as _;
use std::fs;
use std::path::Path;

use serde::Deserialize;

use super::workspace;

#[derive(Deserialize)]
struct Reference {
    sections: Vec<Section>,
    pages: Vec<String>,
    keys_of_definitions: String,
    cli_settings: String,
    not_variables: String,
}

#[derive(Deserialize)]
struct Section {
    title: String,
    text: Option<String>,
    /// The name, default, meaning and page of each.
    variables: Vec<[String; 4]>,
}

const INTRODUCTION: &str = "# Variables

Set variables in `inventory/group_vars/all.yml`, in a stage's file there, or in `inventory/host_vars`:

```yaml
# inventory/group_vars/production.yml
hive_timezone: Europe/Berlin
```

[Backups](backup-settings.md) have their own page. Some of hive-builder's variables have [no effect](../guide/start/differences.md).
This page is generated from `crates/operator/site/src/schema/variables.yml`.
";

fn reference() -> Reference {
    serde_saphyr::from_str(include_str!("../../../src/schema/variables.yml")).unwrap()
}

/// The names that start with `hive_` and directly follow `quote`.
fn names(text: &str, quote: char) -> BTreeSet<String> {
    let is_part = |c: char| c.is_ascii_lowercase() || c.is_ascii_digit() || c == '_';
    let pieces = text.split(quote).filter(|piece| piece.starts_with("hive_"));
    let whole = pieces.filter(|piece| piece.chars().all(is_part) && !piece.ends_with('_'));
    whole.map(str::to_owned).collect()
}

/// The names in string literals below `directory`.
fn literals(directory: &Path) -> BTreeSet<String> {
    let paths = fs::read_dir(directory).unwrap().map(|e| e.unwrap().path());
    let paths = paths.filter(|path| path.file_stem().is_some_and(|stem| stem != "tests"));
    let found = paths.flat_map(|path| match path.extension() {
        _ if path.is_dir() => literals(&path),
        Some(extension) if extension == "rs" => names(&fs::read_to_string(path).unwrap(), '"'),
        _ => BTreeSet::new(),
    });
    found.collect()
}

#[test]
fn the_reference_has_exactly_the_variables_of_the_source() {
    let (reference, source) = (reference(), literals(&workspace().join("crates/operator")));
    let rows = reference.sections.iter().flat_map(|it| &it.variables);
    let mut known = BTreeSet::from_iter(rows.map(|[name, ..]| name.clone()));
    assert_eq!(&known - &source, BTreeSet::new(), "nothing reads these");
    for page in &reference.pages {
        let text = fs::read_to_string(workspace().join("docs").join(page)).unwrap();
        known.extend(names(&text, '`'));
    }
    let others = [
        reference.keys_of_definitions,
        reference.cli_settings,
        reference.not_variables,
    ];
    let others = others.iter().flat_map(|list| list.split_whitespace());
    known.extend(others.map(|name| format!("hive_{name}")));
    let missing = &source - &known;
    assert!(missing.is_empty(), "add {missing:?} to variables.yml");
}

#[test]
fn the_page_is_current() {
    let mut page = INTRODUCTION.to_owned();
    for section in reference().sections {
        writeln!(page, "\n## {}\n", section.title).unwrap();
        page.extend(section.text.map(|text| text + "\n\n"));
        let has_defaults = section.variables.iter().any(|row| !row[1].is_empty());
        page += match has_defaults {
            true => "| Variable | Default | Meaning |\n|---|---|---|\n",
            false => "| Variable | Meaning |\n|---|---|\n",
        };
        for [name, default, meaning, guide] in section.variables {
            let name = match guide.is_empty() {
                true => format!("`{name}`"),
                false => format!("[`{name}`](../{guide})"),
            };
            match has_defaults {
                true => writeln!(page, "| {name} | {default} | {meaning} |").unwrap(),
                false => writeln!(page, "| {name} | {meaning} |").unwrap(),
            }
        }
    }
    let path = workspace().join("docs/reference/variables.md");
    if std::env::var_os("UPDATE_FIXTURES").is_some() {
        fs::write(&path, &page).unwrap();
    }
    assert!(
        fs::read_to_string(path).unwrap() == page,
        "docs/reference/variables.md is stale; run this test with UPDATE_FIXTURES=1"
    );
}
