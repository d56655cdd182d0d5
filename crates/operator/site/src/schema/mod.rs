//! JSON Schemas and reference pages for inventory files, generated from one table per file type.
//!
//! A table maps each object name to its keys, and each key to `[type, description]`. The object `file`
//! is the top level. A type is one or more of these, separated by ` or `: `string`, `integer`,
//! `boolean`, `any`, an object name, `'a literal'`, `list of T` and `map of T`. `T` may have
//! alternatives separated by `/`.

use std::collections::BTreeMap;

use serde_json::{Map, Value, json};

const ROOT: &str = "file";

/// Any value may be a template, whose type is known only after evaluation.
const TEMPLATE: &str = r"\{[{%]";

/// A kind of inventory file.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Definition {
    /// Stages and hosts.
    Hive,
    /// Services, networks, secrets and configs.
    Services,
}

/// The keys that one kind of file accepts.
#[derive(Debug)]
pub struct Schema {
    title: &'static str,
    objects: BTreeMap<String, Keys>,
}

/// The type and description of each key.
type Keys = BTreeMap<String, (String, String)>;

impl Schema {
    /// Loads the built-in table.
    pub fn of(definition: Definition) -> Result<Self, String> {
        let (title, table) = match definition {
            Definition::Hive => ("Stage and host keys", include_str!("hive.yml")),
            Definition::Services => ("Service keys", include_str!("services.yml")),
        };
        let objects = serde_saphyr::from_str(table).map_err(|error| error.to_string())?;
        Ok(Self { title, objects })
    }

    /// Returns the JSON Schema, in draft 7 because editors support it best.
    pub fn json(&self) -> Value {
        let mut definitions: Map<_, _> = self
            .objects
            .iter()
            .map(|(name, keys)| (name.clone(), object(keys)))
            .collect();
        let mut root = definitions.remove(ROOT).unwrap_or_default();
        root["$schema"] = "http://json-schema.org/draft-07/schema#".into();
        root["title"] = self.title.into();
        root["required"] = json!(["plugin"]);
        root["definitions"] = definitions.into();
        root
    }

    /// Returns the reference page.
    pub fn markdown(&self) -> String {
        let mut page = format!(
            "<!-- Generated from crates/operator/site/src/schema; see CONTRIBUTING.md. -->\n\n# {}\n\n\
             Keys of a YAML file in a [site's](../guide/configure/site.md) `inventory/` directory, starting \
             with the top level.\nKeys that start with `x-` are ignored.\n",
            self.title
        );
        let mut objects: Vec<_> = self.objects.iter().collect();
        objects.sort_by_key(|(name, _)| *name != ROOT);
        for (name, keys) in objects {
            page += &format!("\n## {name}\n\n| Key | Type | Description |\n|---|---|---|\n");
            for (key, (kind, description)) in keys {
                page += &format!("| `{key}` | {} | {description} |\n", self.linked(kind));
            }
        }
        page
    }

    fn linked(&self, kind: &str) -> String {
        let link = |part: &str| {
            let name = part.trim_end_matches([' ', '/']);
            match self.objects.contains_key(name) {
                true => part.replace(name, &format!("[{name}](#{name})")),
                false => part.replace('\'', "`"),
            }
        };
        kind.split_inclusive([' ', '/']).map(link).collect()
    }
}

fn object(keys: &Keys) -> Value {
    let mut properties = Map::new();
    for (key, (kind, description)) in keys {
        let mut schema = any_of(kind, " or ");
        schema["description"] = description.as_str().into();
        properties.insert(key.clone(), schema);
    }
    json!({
        "type": "object",
        "properties": properties,
        "patternProperties": {"^x-": {}},
        "additionalProperties": false,
    })
}

/// The parser treats a key without a value as absent, so null is always allowed.
fn any_of(kinds: &str, separator: &str) -> Value {
    let mut alternatives: Vec<_> = kinds.split(separator).map(single).collect();
    alternatives.push(json!({"type": ["string", "null"], "pattern": TEMPLATE}));
    json!({"anyOf": alternatives})
}

fn single(kind: &str) -> Value {
    if let Some(item) = kind.strip_prefix("list of ") {
        return json!({"type": "array", "items": any_of(item, "/")});
    }
    if let Some(item) = kind.strip_prefix("map of ") {
        return json!({"type": "object", "additionalProperties": any_of(item, "/")});
    }
    // Like the parser, these accept unquoted scalars as strings, and quoted numbers and booleans.
    match kind {
        "any" => json!({}),
        "string" => json!({"type": ["string", "number", "boolean"]}),
        "integer" => json!({"type": ["integer", "string"], "pattern": "^-?[0-9]+$"}),
        "boolean" => json!({
            "type": ["boolean", "string"],
            "pattern": "^([YyNn]|[Yy]es|YES|[Nn]o|NO|[Tt]rue|TRUE|[Ff]alse|FALSE|[Oo]n|ON|[Oo]ff|OFF)$",
        }),
        _ if kind.starts_with('\'') => json!({"const": kind.trim_matches('\'')}),
        name => json!({"$ref": format!("#/definitions/{name}")}),
    }
}
