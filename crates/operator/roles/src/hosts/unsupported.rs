//! Finds the tasks of addon roles that cannot work on a sealed Debian host, without running Ansible.

use std::collections::BTreeSet;
use std::fs;
use std::path::{Path, PathBuf};

use hive_site::SourceFile;
use hive_site::yaml::report::Report;
use hive_site::yaml::tree::{self, Node, Value};

use super::addons;
use crate::ansible::Ansible;

/// Why a task cannot work.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Obstacle {
    /// There is no package manager.
    Packages,
    /// There is no package manager to configure.
    PackageSources,
    /// There is no RPM database; the task is skipped.
    RpmKey,
    /// The root file system is read-only.
    ReadOnly,
    /// There is no NetworkManager.
    NetworkManager,
    /// There is no firewalld.
    Firewalld,
    /// There is no SELinux.
    Selinux,
}

impl Obstacle {
    /// The cause and the alternative.
    pub fn advice(self) -> &'static str {
        match self {
            Self::Packages => {
                "hosts have no package manager; list Debian packages in `image.packages`"
            }
            Self::PackageSources => {
                "hosts have no package manager; add apt archives to `image.archives`"
            }
            Self::RpmKey => "hosts have no RPM database, so it is skipped; remove it",
            Self::ReadOnly => {
                "only /etc, /var, /home, /root and /srv are writable; put the file in `image.addon`"
            }
            Self::NetworkManager => {
                "hosts have no NetworkManager; use `hive_auxiliary_networks` or `machines`"
            }
            Self::Firewalld => "hosts have no firewalld; use the stage's `firewall`",
            Self::Selinux => "hosts have no SELinux; remove it",
        }
    }

    /// For a module without its collection, or a program.
    fn of(name: &str) -> Option<Self> {
        Some(match name {
            "yum" | "dnf" | "dnf5" | "rpm" | "apt" | "apt-get" | "dpkg" | "package" | "pip"
            | "pip3" => Self::Packages,
            "yum_repository" | "yum-config-manager" | "dnf_config_manager" | "yum_versionlock"
            | "dnf_versionlock" | "apt_repository" | "apt_key" | "deb822_repository" => {
                Self::PackageSources
            }
            "rpm_key" => Self::RpmKey,
            "nmcli" => Self::NetworkManager,
            "firewalld" | "firewall-cmd" => Self::Firewalld,
            "selinux" | "seboolean" | "sefcontext" | "seport" | "selinux_permissive"
            | "setenforce" | "setsebool" | "semanage" | "semodule" | "restorecon" | "chcon" => {
                Self::Selinux
            }
            _ => return None,
        })
    }
}

/// A task that cannot work.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Finding {
    /// The task's file.
    pub file: PathBuf,
    /// Its line, counted from 1.
    pub line: usize,
    /// Its name, or else its module.
    pub task: String,
    /// Why.
    pub obstacle: Obstacle,
}

/// Scans the addon roles and what they include by literal names. Tasks that are delegated or depend on
/// the distribution are left out, and so are files that cannot be parsed, which Ansible reports.
pub fn find(ansible: &Ansible) -> Vec<Finding> {
    let mut scan = Scan {
        ansible,
        visited: BTreeSet::new(),
        findings: Vec::new(),
    };
    for role in addons::ROLES {
        scan.role(role, "main");
    }
    scan.findings
}

struct Scan<'a> {
    ansible: &'a Ansible,
    visited: BTreeSet<PathBuf>,
    findings: Vec<Finding>,
}

impl Scan<'_> {
    fn role(&mut self, name: &str, tasks_from: &str) {
        let Some(role) = self.ansible.role(name) else {
            return;
        };
        let meta = self.read(&role.join("meta/main"));
        let dependencies = meta.as_ref().and_then(|(_, meta)| meta.get("dependencies"));
        for dependency in dependencies.iter().flat_map(|entry| items(&entry.node)) {
            let name = argument(dependency, "role").or(argument(dependency, "name"));
            if let Some(name) = name.or(dependency.as_text())
                && !is_exempt(dependency)
            {
                self.role(name, "main");
            }
        }
        self.file(&role, &role.join("tasks").join(tasks_from));
        self.file(&role, &role.join("handlers/main"));
    }

    /// Parses a file, whose extension is optional, unless it was read before.
    fn read(&mut self, path: &Path) -> Option<(PathBuf, Node)> {
        let candidates = [
            path.to_owned(),
            path.with_extension("yml"),
            path.with_extension("yaml"),
        ];
        let path = candidates.into_iter().find(|path| path.is_file())?;
        if !self.visited.insert(path.canonicalize().ok()?) {
            return None;
        }
        let sources = [SourceFile {
            path: path.display().to_string(),
            text: fs::read_to_string(&path).ok()?,
        }];
        let node = tree::read(&sources, 0, true, &mut Report::new(&sources))?;
        Some((path, node))
    }

    fn file(&mut self, role: &Path, path: &Path) {
        if let Some((path, tasks)) = self.read(path) {
            self.tasks(role, &path, &tasks);
        }
    }

    fn tasks(&mut self, role: &Path, file: &Path, tasks: &Node) {
        for task in items(tasks).iter().filter(|task| !is_exempt(task)) {
            for entry in task.entries() {
                let (module, arguments) = (
                    entry.key.rsplit('.').next().unwrap_or_default(),
                    &entry.node,
                );
                match module {
                    "block" | "rescue" | "always" => self.tasks(role, file, arguments),
                    "include" | "include_tasks" | "import_tasks" => {
                        if let Some(name) = argument(arguments, "file").or(arguments.as_text()) {
                            self.file(role, &file.with_file_name(name));
                            self.file(role, &role.join("tasks").join(name));
                        }
                    }
                    "include_role" | "import_role" => {
                        if let Some(name) = argument(arguments, "name") {
                            self.role(name, argument(arguments, "tasks_from").unwrap_or("main"));
                        }
                    }
                    _ => self
                        .findings
                        .extend(obstacle(module, arguments).map(|obstacle| {
                            Finding {
                                file: file.to_owned(),
                                line: task
                                    .entries()
                                    .first()
                                    .map_or(entry.place.line, |first| first.place.line),
                                task: argument(task, "name").unwrap_or(module).to_owned(),
                                obstacle,
                            }
                        })),
                }
            }
        }
    }
}

fn obstacle(module: &str, arguments: &Node) -> Option<Obstacle> {
    match module {
        "command" | "shell" | "raw" => {
            let program = arguments
                .get("argv")
                .and_then(|argv| items(&argv.node).first()?.as_text());
            let script = arguments
                .as_text()
                .or(argument(arguments, "cmd"))
                .or(program)?;
            script.split(['\n', ';', '&', '|']).find_map(|command| {
                let program = command.split_whitespace().find(|word| *word != "sudo")?;
                Obstacle::of(program.rsplit('/').next()?)
            })
        }
        "copy" | "template" | "get_url" | "unarchive" | "file" | "lineinfile" | "blockinfile"
        | "git" => {
            let path = Path::new(argument(arguments, "dest").or(argument(arguments, "path"))?);
            let sealed = ["/usr", "/opt", "/bin", "/sbin", "/lib", "/lib64", "/boot"];
            sealed
                .iter()
                .any(|directory| path.starts_with(directory))
                .then_some(Obstacle::ReadOnly)
        }
        "pip" if argument(arguments, "virtualenv").is_some() => None,
        module => Obstacle::of(module),
    }
}

fn is_exempt(task: &Node) -> bool {
    let tests_distribution = |condition: &Node| {
        let facts = ["os_family", "distribution", "pkg_mgr", "ansible_selinux"];
        condition.as_text().is_some_and(|text| {
            text.eq_ignore_ascii_case("false")
                || (facts.iter().any(|fact| text.contains(fact))
                    && (!text.contains("Debian") || text.contains("!=")))
        })
    };
    task.get("delegate_to").is_some()
        || task.get("when").is_some_and(|when| {
            tests_distribution(&when.node) || items(&when.node).iter().any(tests_distribution)
        })
}

fn items(node: &Node) -> &[Node] {
    match &node.value {
        Value::List(items) => items,
        _ => &[],
    }
}

/// An argument from a mapping or from `key=value` text.
fn argument<'a>(arguments: &'a Node, key: &str) -> Option<&'a str> {
    let Some(text) = arguments.as_text() else {
        return arguments.get(key)?.node.as_text();
    };
    let value = text
        .split_whitespace()
        .find_map(|word| word.strip_prefix(key)?.strip_prefix('='))?;
    Some(value.trim_matches(['"', '\'']))
}

#[cfg(test)]
mod tests {
    use super::*;

    const ADDON: &str = "\
- {name: Key, ansible.builtin.rpm_key: {key: A}}
- {name: Guarded, yum: name=a, when: [a, ansible_os_family == 'RedHat']}
- {name: Debian, apt: name=a, when: ansible_os_family == 'Debian'}
- block: [shell: cd /tmp && sudo /usr/bin/nmcli con up a]
- {name: Harmless, shell: echo yum > /etc/a}
- {name: Writable, copy: {dest: /var/usr/a}}
- {name: Delegated, dnf: {name: a}, delegate_to: localhost}
- import_tasks: more.yml
- include_role: {name: other}
";

    #[test]
    fn includes_are_followed_once_and_guards_are_respected() {
        let root = tempfile::tempdir().unwrap();
        for (path, text) in [
            ("addon/tasks/main.yml", ADDON),
            (
                "addon/tasks/more.yml",
                "- import_tasks: main.yml\n- copy: src=a dest=/usr/bin/a",
            ),
            ("addon/tasks/unused.yml", "- yum: name=a"),
            ("other/meta/main.yml", "dependencies: [addon, {role: base}]"),
            (
                "base/handlers/main.yaml",
                "- ansible.posix.firewalld: {port: 1/tcp}",
            ),
            ("addon2/tasks/main.yml", "- ["),
        ] {
            let path = root.path().join("roles").join(path);
            fs::create_dir_all(path.parent().unwrap()).unwrap();
            fs::write(path, text).unwrap();
        }
        let found = find(&Ansible {
            root: root.path().into(),
            ..Ansible::default()
        });
        assert_eq!(
            Vec::from_iter(found.iter().map(|f| (f.task.as_str(), f.line, f.obstacle))),
            [
                ("Key", 1, Obstacle::RpmKey),
                ("Debian", 3, Obstacle::Packages),
                ("shell", 4, Obstacle::NetworkManager),
                ("copy", 2, Obstacle::ReadOnly),
                ("firewalld", 1, Obstacle::Firewalld),
            ]
        );
    }
}
