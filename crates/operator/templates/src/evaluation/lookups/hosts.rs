//! The `inventory_hostnames` lookup: Ansible host patterns, resolved against `groups`.

use std::collections::BTreeSet;

use super::terms;
use crate::evaluation::Evaluator;
use crate::evaluation::filters::patterns::Pattern;
use crate::python::arguments::Arguments;
use crate::python::value;
use crate::{Error, Value};

/// Unions apply first, then intersections (`&`) and exclusions (`!`), in whatever order they are written.
pub(super) fn inventory_hostnames(
    evaluator: &mut Evaluator<'_>,
    arguments: &Arguments,
) -> Result<Vec<Value>, Error> {
    let groups = evaluator
        .variable("groups")?
        .unwrap_or_else(|| value::map([]));
    let terms = terms(arguments)?;
    let (filters, mut unions): (Vec<&str>, Vec<&str>) = terms
        .iter()
        .flat_map(|term| split(term))
        .partition(|pattern| pattern.starts_with(['&', '!']));
    if unions.is_empty() && !filters.is_empty() {
        unions.push("all");
    }
    let mut hosts = Vec::new();
    for pattern in unions {
        hosts.extend(select(pattern, &groups)?);
    }
    for pattern in filters {
        let selected = BTreeSet::from_iter(select(&pattern[1..], &groups)?);
        hosts.retain(|host| selected.contains(host) == pattern.starts_with('&'));
    }
    Ok(unique(hosts).into_iter().map(Value::from).collect())
}

fn unique(mut hosts: Vec<String>) -> Vec<String> {
    let mut seen = BTreeSet::new();
    hosts.retain(|host| seen.insert(host.clone()));
    hosts
}

/// Splits at commas or, if there are none, at colons outside brackets.
fn split(term: &str) -> impl Iterator<Item = &str> {
    let separator = if term.contains(',') { ',' } else { ':' };
    let mut in_brackets = false;
    term.split(move |c| {
        in_brackets = c == '[' || (in_brackets && c != ']');
        c == separator && !in_brackets
    })
    .map(str::trim)
    .filter(|pattern| !pattern.is_empty())
}

/// Parses `name[2]`, `name[-1]`, `name[1:]` or `name[0:2]` into the name and inclusive bounds.
fn subscript(pattern: &str) -> Option<(&str, isize, isize)> {
    let (name, range) = pattern.strip_suffix(']')?.rsplit_once('[')?;
    let (first, last) = range.split_once(':').unwrap_or((range, range));
    let last = if last.is_empty() {
        -1
    } else {
        last.parse().ok()?
    };
    (!name.starts_with('~')).then_some((name, first.parse().ok()?, last))
}

fn select(pattern: &str, groups: &Value) -> Result<Vec<String>, Error> {
    let (name, first, last) = subscript(pattern).unwrap_or((pattern, 0, -1));
    let regex = match name.strip_prefix('~') {
        Some(regex) => format!("^(?:{regex})"),
        None => format!(
            "^{}\\Z",
            name.replace('.', "\\.")
                .replace('*', ".*")
                .replace('?', ".")
                .replace("[!", "[^")
        ),
    };
    let regex = Pattern::new(&regex, false, false)?;
    let mut hosts = Vec::new();
    for (group, members) in value::entries(groups)? {
        if regex.find(&group.to_string())?.is_some() {
            hosts.extend(value::items(&members)?.iter().map(Value::to_string));
        }
    }
    if (hosts.is_empty() || name.contains(['~', '.', '*', '?', '[']))
        && let Some(all) = value::entry(groups, &Value::from("all"))?
    {
        for host in value::items(&all)?.iter().map(Value::to_string) {
            if regex.find(&host)?.is_some() {
                hosts.push(host);
            }
        }
    }
    let hosts = unique(hosts);
    let position = |index: isize| {
        if index < 0 {
            index + hosts.len() as isize
        } else {
            index
        }
    };
    let range = position(first)..=position(last);
    Ok((0..)
        .zip(hosts)
        .filter(|(index, _)| range.contains(index))
        .map(|(_, host)| host)
        .collect())
}
