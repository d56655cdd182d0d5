//! Hashes what an image depends on: its definition, the files that its last build read, and the
//! variables that those files mention. The hash does not depend on where the site is checked out.

use std::collections::{BTreeMap, BTreeSet};
use std::fs::{self, File};
use std::io::{self, BufRead, BufReader, Read};
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};

use anyhow::{Context, Result};
use hive_site::{Evaluation, expanded};
use serde_json::{Value, json};
use sha2::{Digest, Sha256};
use walkdir::WalkDir;

use super::Job;
use crate::ansible::Ansible;

/// Larger files are hashed but not searched for variable names.
const MAX_TEMPLATE: u64 = 1 << 20;

pub(super) struct Inputs<'a> {
    ansible: &'a Ansible,
    job: &'a Job,
}

/// Inputs by name, and what their texts refer to.
#[derive(Default)]
struct Manifest {
    entries: BTreeMap<String, String>,
    words: BTreeSet<String>,
    /// Whether a template computes variable names, so that any variable may be used.
    indirect: bool,
}

impl Manifest {
    fn scan(&mut self, text: &str) {
        let words = |text| {
            str::split(text, |c: char| !c.is_alphanumeric() && c != '_')
                .filter(|word| !word.is_empty())
        };
        self.words.extend(words(text).map(str::to_owned));
        for (word, next) in words(text).zip(words(text).skip(1)) {
            if word == "env"
                && ["env'", "env\"", "env\\\""]
                    .iter()
                    .any(|quoted| text.contains(quoted))
            {
                self.entries.insert(
                    format!("env {next}"),
                    std::env::var(next).unwrap_or_default(),
                );
            }
        }
        self.indirect |= [" vars[", "{vars[", "(vars[", "vars',", "vars\","]
            .iter()
            .any(|form| text.contains(form));
    }
}

impl<'a> Inputs<'a> {
    pub fn new(ansible: &'a Ansible, job: &'a Job) -> Self {
        Self { ansible, job }
    }

    fn anchors(&self) -> [(&'static str, &Path); 2] {
        [
            ("$CONTEXT", &self.ansible.context),
            ("$ROOT", &self.ansible.root),
        ]
    }

    fn portable(&self, path: &Path) -> String {
        let relative = self
            .anchors()
            .into_iter()
            .find_map(|(name, base)| Some(Path::new(name).join(path.strip_prefix(base).ok()?)));
        relative
            .as_deref()
            .unwrap_or(path)
            .to_string_lossy()
            .into_owned()
    }

    fn local(&self, path: &str) -> PathBuf {
        let local = self
            .anchors()
            .into_iter()
            .find_map(|(name, base)| Some(base.join(Path::new(path).strip_prefix(name).ok()?)));
        local.unwrap_or_else(|| path.into())
    }

    /// Selects the inputs among the paths that Ansible read. A role's file stands for the role.
    pub fn relevant(&self, read: &BTreeSet<PathBuf>) -> BTreeSet<String> {
        let ansible = self.ansible;
        let roles = ansible.search_path("roles_path");
        // Variables are hashed individually.
        let skipped = [
            ansible.directory(),
            ansible.inventory_dir.join("group_vars"),
            ansible.inventory_dir.join("host_vars"),
        ];
        let select = |path: &PathBuf| match roles
            .iter()
            .find_map(|base| Some((base, path.strip_prefix(base).ok()?)))
        {
            Some((base, rest)) => Some(base.join(rest.iter().next()?)),
            None if *path == ansible.context
                || skipped.iter().any(|base| path.starts_with(base)) =>
            {
                None
            }
            None => Some(path.clone()),
        };
        // Ansible lists these to find plugins; only the files that it then opens count.
        let searched = ["library", "collections_path"]
            .map(|name| ansible.search_path(name))
            .concat();
        let is_input = |path: &PathBuf| {
            path.exists()
                && !(path.is_dir() && searched.iter().any(|base| path.starts_with(base)))
                && !path
                    .iter()
                    .any(|part| part == "__pycache__" || part == ".ansible")
        };
        read.iter()
            .filter_map(select)
            .filter(is_input)
            .map(|path| self.portable(&path))
            .collect()
    }

    /// The hash of the roles that the definition lists.
    pub fn hash_roles(&self) -> Result<String> {
        hash_json(&json!(self.files(&BTreeSet::new())?.entries))
    }

    /// The hash of all inputs, given the result of [`Self::relevant`].
    pub fn hash(&self, files: &BTreeSet<String>, evaluation: &Evaluation) -> Result<String> {
        let mut manifest = self.files(files)?;
        self.add_variables(&mut manifest, evaluation);
        let b = &self.job.build;
        hash_json(&json!([
            [
                self.job.source.identity(),
                b.roles,
                b.standalone,
                b.privileged
            ],
            [b.env, b.stop_signal, b.user, b.working_dir],
            [b.entrypoint, b.command, b.expose],
            manifest.entries,
        ]))
    }

    fn files(&self, read: &BTreeSet<String>) -> Result<Manifest> {
        let roles = &self.job.build.roles;
        let mut paths: BTreeSet<PathBuf> = read.iter().map(|path| self.local(path)).collect();
        paths.extend(roles.iter().filter_map(|role| self.ansible.role(role)));
        if !roles.is_empty() {
            paths.extend(self.ansible.search_path("filter_plugins"));
        }
        let mut manifest = Manifest::default();
        for path in paths.iter().filter(|path| path.exists()) {
            if path
                .ancestors()
                .skip(1)
                .any(|parent| paths.contains(parent))
            {
                continue;
            }
            let walk = WalkDir::new(path).follow_links(true).into_iter();
            let walk = walk.filter_entry(|entry| {
                entry.file_name() != "__pycache__" && entry.file_name() != ".git"
            });
            // Ansible cannot read dangling links and unreadable directories either.
            for entry in walk.flatten().filter(|entry| entry.file_type().is_file()) {
                let path = entry.path();
                self.add_file(&mut manifest, path)
                    .with_context(|| format!("reading {}", path.display()))?;
            }
        }
        Ok(manifest)
    }

    fn add_file(&self, manifest: &mut Manifest, path: &Path) -> io::Result<()> {
        let metadata = path.metadata()?;
        let state = format!("{} {}", digest(File::open(path)?)?, metadata.mode() & 0o100);
        manifest
            .entries
            .insert(format!("file {}", self.portable(path)), state);
        if metadata.len() <= MAX_TEMPLATE && !path.iter().any(|part| part == "plugins") {
            let text = fs::read(path)?;
            manifest.indirect |= text.starts_with(b"$ANSIBLE_VAULT");
            manifest.scan(&String::from_utf8_lossy(&text));
        }
        Ok(())
    }

    fn add_variables(&self, manifest: &mut Manifest, evaluation: &Evaluation) {
        let own = self.job.name.as_str();
        let mut unused: Vec<(&str, String, Value)> = Vec::new();
        for host in expanded::names(evaluation) {
            if let Some(Value::Object(variables)) = expanded::host(evaluation, host) {
                unused.extend(
                    variables
                        .into_iter()
                        .map(|(name, value)| (host, name, value)),
                );
            }
        }
        // Options of the command, and the way to the internet, do not define the image.
        let volatile = ["hive_limit", "hive_verbose", "hive_http_proxy"];
        let extra = self
            .ansible
            .extra_vars
            .keys()
            .map(String::as_str)
            .filter(|name| !volatile.contains(name));
        unused.extend(
            extra
                .chain(["hive_registry"])
                .map(|name| (own, name.to_owned(), Value::Null)),
        );
        loop {
            let is_used = |(host, name, _): &mut (&str, String, Value)| {
                (*host == own || manifest.words.contains("hostvars"))
                    && (manifest.indirect || manifest.words.contains(name))
            };
            let used: Vec<_> = unused.extract_if(.., is_used).collect();
            if used.is_empty() {
                break;
            }
            for (host, name, written) in used {
                manifest.scan(&written.to_string().replace("\\n", " "));
                // What only Ansible can evaluate counts as written.
                let value = evaluation.variable(host, &name).and_then(Result::ok);
                let mut text = value.map_or_else(|| written.to_string(), |value| value.to_string());
                for (anchor, path) in self.anchors() {
                    text = text.replace(&*path.to_string_lossy(), anchor);
                }
                manifest
                    .entries
                    .insert(format!("variable {host} {name}"), text);
            }
        }
        if manifest.words.contains("groups")
            && let Value::Object(groups) = expanded::inventory(evaluation)
        {
            let used = groups
                .iter()
                .filter(|(name, _)| *name != "_meta" && manifest.words.contains(*name));
            let used = used.filter_map(|(name, _)| {
                let members = evaluation
                    .variable(own, "groups")?
                    .ok()?
                    .get_attr(name)
                    .ok()?;
                Some((format!("group {name}"), members.to_string()))
            });
            manifest.entries.extend(used);
        }
    }
}

fn hash_json(value: &Value) -> Result<String> {
    Ok(digest(value.to_string().as_bytes())?)
}

/// The SHA-256 of a stream, in hexadecimal.
pub(super) fn digest(stream: impl Read) -> io::Result<String> {
    let (mut stream, mut hash) = (BufReader::with_capacity(1 << 16, stream), Sha256::new());
    while let length @ 1.. = stream.fill_buf()?.len() {
        hash.update(stream.buffer());
        stream.consume(length);
    }
    Ok(hex::encode(hash.finalize()))
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use hive_site::service::model::ImageBuild;
    use hive_site::{Injected, OnDisk, SourceFile, StageName};

    use super::super::Source;
    use super::*;

    const SITE: [(&str, &str); 9] = [
        (
            "inventory/hive.yml",
            "plugin: hive_inventory\nname: a.test\nstages: {private: {provider: qemu, cidr: 192.0.2.0/24}}",
        ),
        (
            "inventory/services.yml",
            "plugin: hive_services\nservices: {web: {image: {from: x, roles: [web]}}, db: {image: x}}",
        ),
        (
            "inventory/group_vars/all.yml",
            "title: \"{{ lookup('file', 'title') }}\"\nlate: '{{ ansible_fqdn }}{{ inner }}'\ninner: one\nother: two",
        ),
        ("inventory/host_vars/db.yml", "password: three"),
        ("title", "four"),
        (
            "roles/web/tasks/main.yml",
            "{{ title }} {{ late }} {{ hostvars.db.password }} five",
        ),
        ("roles/included/defaults/main.yml", "six"),
        ("roles/unrelated/tasks/main.yml", "seven"),
        ("app/main.js", "eight"),
    ];

    /// The hash of a new checkout in which `word` is replaced.
    fn hash_with_change(word: &str) -> String {
        let directory = tempfile::tempdir().unwrap();
        let root = directory.path();
        let files = SITE.map(|(path, text)| SourceFile {
            path: path.into(),
            text: text.replace(word, "changed"),
        });
        for file in &files {
            fs::create_dir_all(root.join(&file.path).parent().unwrap()).unwrap();
            fs::write(root.join(&file.path), &file.text).unwrap();
        }
        let site = hive_site::parse(&files[..4]).unwrap().site;
        let evaluation = site.evaluate(
            StageName::Private,
            Arc::new(OnDisk::new(root)),
            Injected::new(),
        );
        let ansible = Ansible {
            root: root.into(),
            context: root.join(".hive"),
            inventory_dir: root.join("inventory"),
            ..Default::default()
        };
        let job = Job {
            name: "image_web".into(),
            repository: String::new(),
            source: Source::Reference("x".into()),
            build: ImageBuild {
                roles: vec!["web".into()],
                ..Default::default()
            },
        };
        let inputs = Inputs::new(&ansible, &job);
        let read = [
            "roles",
            "roles/included/tasks/main.yml",
            "app",
            "inventory/group_vars/all.yml",
        ];
        inputs
            .hash(
                &inputs.relevant(&read.map(|path| root.join(path)).into()),
                &evaluation,
            )
            .unwrap()
    }

    #[test]
    fn only_used_files_and_variables_change_the_hash() {
        let original = hash_with_change("nothing");
        for unused in ["two", "seven"] {
            assert_eq!(hash_with_change(unused), original, "{unused}");
        }
        for used in ["one", "three", "four", "five", "six", "eight"] {
            assert_ne!(hash_with_change(used), original, "{used}");
        }
    }
}
