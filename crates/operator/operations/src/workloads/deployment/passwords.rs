//! Refuses to change a password variable that a database's image reads only when it initializes its data.
//!
//! The server would keep the old password, while the applications get the new one. A plan cannot see what the server
//! has, so the operator records the change with a label, which the deployment removes again.

use std::path::Path;

use anyhow::anyhow;
use bollard::models::{MountType, ServiceSpec, TaskSpecContainerSpec};
use hive_deploy::actual::Actual;
use hive_deploy::plan::Plan;

use crate::error::{CommandError, Result};

/// Followed by the variable's name.
const CHANGED_LABEL: &str = "hive.password-changed.";
/// Where the official, Bitnami and linuxserver images keep their data.
const DATA_DIRECTORIES: [&str; 6] = [
    "/var/lib/postgresql",
    "/var/lib/mysql",
    "/bitnami/postgresql",
    "/bitnami/mysql",
    "/bitnami/mariadb",
    "/config/databases",
];

/// Whose password a variable has.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Account {
    /// The first of these variables names the role, which is otherwise `postgres`.
    Postgres(&'static [&'static str]),
    MysqlRoot,
    MysqlUser,
}

const POSTGRES_USER: &[&str] = &["POSTGRES_USER", "POSTGRESQL_USERNAME", "POSTGRESQL_USER"];
/// The variables of each account, which the images take for each other.
const PASSWORDS: [(&[&str], Account); 4] = [
    (
        &["POSTGRES_PASSWORD", "POSTGRESQL_PASSWORD"],
        Account::Postgres(POSTGRES_USER),
    ),
    (
        &["POSTGRESQL_POSTGRES_PASSWORD", "POSTGRES_POSTGRES_PASSWORD"],
        Account::Postgres(&[]),
    ),
    (
        &["MARIADB_ROOT_PASSWORD", "MYSQL_ROOT_PASSWORD"],
        Account::MysqlRoot,
    ),
    (&["MARIADB_PASSWORD", "MYSQL_PASSWORD"], Account::MysqlUser),
];

struct Container<'a>(&'a TaskSpecContainerSpec);

/// A variable that is set directly, or to the path of a file.
struct Setting<'a> {
    name: &'a str,
    value: &'a str,
    is_file: bool,
}

impl Setting<'_> {
    /// Its value in the container's shell.
    fn expansion(&self) -> String {
        match self.is_file {
            true => format!(r#""$(cat "${}")""#, self.name),
            false => format!(r#""${}""#, self.name),
        }
    }
}

impl<'a> Container<'a> {
    fn of(spec: &'a ServiceSpec) -> Option<Self> {
        Some(Self(spec.task_template.as_ref()?.container_spec.as_ref()?))
    }

    fn setting(&self, names: &[&str]) -> Option<Setting<'a>> {
        let variables = (self.0.env.iter().flatten()).filter_map(|it| it.split_once('='));
        names.iter().find_map(|wanted| {
            let mut set = variables.clone().filter(|(_, value)| !value.is_empty());
            set.find_map(|(name, value)| {
                let of_file = name.strip_suffix("_FILE").or(name.strip_prefix("FILE__"));
                (of_file.unwrap_or(name) == *wanted).then_some(Setting {
                    name,
                    value,
                    is_file: of_file.is_some(),
                })
            })
        })
    }

    /// What changes whenever the value does. A secret or config with new content has a new name.
    fn identity(&self, setting: &Setting<'a>) -> &'a str {
        let is_at = |directory: &str, target: Option<&String>| {
            let path = target.map(|target| Path::new(directory).join(target));
            setting.is_file && path.is_some_and(|path| path == Path::new(setting.value))
        };
        let secret = (self.0.secrets.iter().flatten()).find(|it| {
            is_at(
                "/run/secrets",
                it.file.as_ref().and_then(|file| file.name.as_ref()),
            )
        });
        let config = (self.0.configs.iter().flatten())
            .find(|it| is_at("/", it.file.as_ref().and_then(|file| file.name.as_ref())));
        (secret.and_then(|it| it.secret_name.as_deref()))
            .or(config.and_then(|it| it.config_name.as_deref()))
            .unwrap_or(setting.value)
    }

    fn image_has(&self, part: &str) -> bool {
        self.0.image.as_ref().is_some_and(|it| it.contains(part))
    }

    /// The volumes that have a server's data, and its `PGDATA`. Applications have the same variables, but no such volume.
    fn data(&self) -> (Vec<&'a str>, Option<&'a str>) {
        let own = self.setting(&["PGDATA"]).map(|it| it.value);
        let is_data = |target: &str| match (Path::new(target), own) {
            (target, Some(own)) => Path::new(own).starts_with(target),
            (target, None) if target == Path::new("/config") => self.image_has("mariadb"),
            (target, None) if target == Path::new("/bitnami") => ["postgres", "mysql", "mariadb"]
                .iter()
                .any(|it| self.image_has(it)),
            (target, None) => DATA_DIRECTORIES.iter().any(|it| target.starts_with(it)),
        };
        let mounts = self.0.mounts.iter().flatten();
        let volumes = mounts
            .filter(|it| it.typ != Some(MountType::TMPFS) && it.read_only != Some(true))
            .filter(|it| it.target.as_deref().is_some_and(is_data));
        let sources = volumes.filter_map(|it| it.source.as_deref());
        (sources.filter(|it| !it.is_empty()).collect(), own)
    }

    /// A script for this container that reads the account's new password from standard input, and sets it.
    fn recipe(&self, account: Account, password: &Setting<'_>) -> String {
        let user = |names, default: &str| {
            (self.setting(names)).map_or_else(|| default.to_owned(), |it| it.expansion())
        };
        let mut password = password.expansion();
        let (user, accounts) = match account {
            Account::Postgres(names) => {
                let user = user(names, "postgres");
                return format!(
                    r#"PGPASSWORD={password} psql -U {user} -d template1 -c "\password""#
                );
            }
            Account::MysqlUser => (user(&["MARIADB_USER", "MYSQL_USER"], "root"), "USER() $set"),
            // That image needs root@localhost to have no password.
            Account::MysqlRoot if self.image_has("linuxserver") => {
                password.clear();
                ("root".into(), r#"root@\"%\" $set"#)
            }
            Account::MysqlRoot => (
                "root".into(),
                r#"IF EXISTS root@localhost $set, root@\"%\" $set"#,
            ),
        };
        let statement = match account {
            // MariaDB lets an ordinary user change its password only in this way.
            Account::MysqlUser if self.image_has("mariadb") => {
                r#"SET PASSWORD = PASSWORD(\"$new\")"#.into()
            }
            _ => format!(
                "ALTER USER {}",
                accounts.replace("$set", r#"IDENTIFIED BY \"$new\""#)
            ),
        };
        format!(
            r#"printf "New password: "; new=$(head -n 1 | sed "s/[\\\\\"]/\\\\&/g"); [ -n "$new" ] && MYSQL_PWD={password} $(command -v mariadb || echo mysql) -h localhost -u {user} -e "{statement}""#
        )
    }
}

/// The variables that change without effect, each with the script that changes the password in the running task.
fn changes<'a>(old: &'a ServiceSpec, new: &'a ServiceSpec) -> Vec<(&'a str, String)> {
    let Some((before, after)) = Container::of(old).zip(Container::of(new)) else {
        return Vec::new();
    };
    let data = before.data();
    if data.0.is_empty() || data != after.data() {
        return Vec::new();
    }
    let change = |&(names, account): &(&[&str], Account)| {
        let (was, is) = (before.setting(names)?, after.setting(names)?);
        let label = format!("{CHANGED_LABEL}{}", was.name);
        let is_recorded = old.labels.iter().any(|all| all.contains_key(&label));
        (before.identity(&was) != after.identity(&is) && !is_recorded)
            .then(|| (was.name, before.recipe(account, &was)))
    };
    PASSWORDS.iter().filter_map(change).collect()
}

/// Fails with the commands that make the plan's new passwords work.
pub(crate) fn refuse_unapplied(plan: &Plan, actual: &Actual) -> Result<()> {
    let (mut changed, mut commands) = (Vec::new(), String::new());
    for step in &plan.steps {
        let (name, found) = (&step.name, actual.services.get(&step.name));
        let Some((found, spec)) = found.zip(step.spec()) else {
            continue;
        };
        for (variable, script) in changes(&found.spec, spec) {
            changed.push(format!("{variable} of {name}"));
            commands += &format!(
                "\n    hive exec -it {name} -- sh -c '{script}'\n    hive docker service update -d --label-add {CHANGED_LABEL}{variable}=yes {name}"
            );
        }
    }
    if changed.is_empty() {
        return Ok(());
    }
    let error = anyhow!(
        "{} changes, but the database reads it only when it initializes its data, and would keep the old password; no service was changed",
        changed.join(", ")
    );
    Err(CommandError::from(error).hint(format!(
        "set the new password in the database, record that, and deploy again at once:{commands}"
    )))
}

#[cfg(test)]
mod tests {
    use std::process::Command;

    use serde_json::{Value, json};

    use super::*;

    fn spec(image: &str, variables: &[&str], volume: &str, secret: &str) -> ServiceSpec {
        let (source, target) = volume.split_once(':').unwrap();
        let container: Value = json!({
            "Image": image,
            "Env": variables,
            "Mounts": [{"Type": "volume", "Source": source, "Target": target}],
            "Secrets": [{"SecretName": secret, "File": {"Name": "password"}}],
        });
        serde_json::from_value(json!({"TaskTemplate": {"ContainerSpec": container}})).unwrap()
    }

    #[test]
    fn only_a_server_that_keeps_its_data_is_refused_until_the_change_is_recorded() {
        let data = "db:/var/lib/postgresql/data";
        let with = |variable, volume, secret| spec("postgres", &[variable], volume, secret);
        let names = |old: &ServiceSpec, new: &ServiceSpec| {
            Vec::from_iter(changes(old, new).into_iter().map(|it| it.0)).join(" ")
        };
        let (a, b) = ("POSTGRES_PASSWORD=a", "POSTGRES_PASSWORD=b");
        let mut old = with(a, data, "s");
        assert_eq!(names(&old, &with(b, data, "s")), "POSTGRES_PASSWORD");
        assert_eq!(names(&old, &with(a, data, "t")), "");
        assert_eq!(names(&old, &with(b, "new:/var/lib/postgresql", "s")), "");
        let application = |variable| with(variable, "media:/media", "s");
        assert_eq!(names(&application(a), &application(b)), "");
        let file = |secret| with("POSTGRES_PASSWORD_FILE=/run/secrets/password", data, secret);
        assert_eq!(names(&file("s"), &file("s")), "");
        assert_eq!(names(&file("s"), &file("t")), "POSTGRES_PASSWORD_FILE");
        old.labels = Some([(format!("{CHANGED_LABEL}POSTGRES_PASSWORD"), "yes".into())].into());
        assert_eq!(names(&old, &with(b, data, "s")), "");
    }

    const POSTGRESQL: &str = r#"
        chown postgres .; export PGHOST=$PWD; PATH=$(echo /usr/lib/postgresql/*/bin | tr ' ' :):$PATH; echo old >old
        setpriv --reuid postgres sh -ec "initdb -N -A scram-sha-256 --pwfile old -U app db; pg_ctl -D db -l log -o '-F -k $PWD -h \"\"' start"
        printf '%s\n' "$NEW" "$NEW" | setsid -w sh -c "$RECIPE"
        PGPASSWORD=$NEW psql -wU app template1 -c 'SELECT 1'"#;
    const MYSQL: &str = r#"
        export MYSQL_UNIX_PORT=$PWD/socket HOME=$PWD; ip link set lo up; mount -t tmpfs none /etc/mysql
        if [ "$IMAGE" = mariadb ]; then
            mariadb-install-db --datadir=$PWD/db --skip-test-db --auth-root-authentication-method=normal
        else
            mount --bind /dev/null /usr/bin/mariadb; PATH=$MYSQL/bin:$PATH; mysqld --initialize-insecure --datadir=$PWD/db
        fi
        mysqld --datadir=$PWD/db --user=root --skip-name-resolve --pid-file=$PWD/pid &
        for _ in $(seq 240); do mysql -u root -e 'DO 0' && break; sleep 0.5; done
        mysql -u root -e "DROP USER IF EXISTS root@'127.0.0.1'; CREATE USER app IDENTIFIED BY 'old', root IDENTIFIED BY 'old';
            ALTER USER root@localhost IDENTIFIED BY 'old'"
        printf '%s\n' "$RECIPE" | while IFS= read -r recipe; do printf '%s\n' "$NEW" | sh -c "$recipe"; done
        for user in root app; do for host in localhost 127.0.0.1; do MYSQL_PWD=$NEW mysql -h $host -u $user -e 'DO 0'; done; done"#;

    #[test]
    #[ignore = "suite dumps"]
    fn the_recipes_change_the_passwords_of_real_servers() {
        if let Some(reason) = hive_testkit::missing(&["pg_ctlcluster", "mariadbd"]) {
            return hive_testkit::skip(reason);
        }
        let mysql = match hive_testkit::databases::mysql() {
            Ok(directory) => directory,
            Err(reason) => return hive_testkit::skip(reason),
        };
        let of_mysql = "MYSQL_USER=app MYSQL_PASSWORD=old MYSQL_ROOT_PASSWORD=old";
        for (image, script, variables) in [
            (
                "postgres",
                POSTGRESQL,
                "POSTGRES_USER=app POSTGRES_PASSWORD=old",
            ),
            ("mariadb", MYSQL, of_mysql),
            ("mysql", MYSQL, of_mysql),
        ] {
            let [old, new] = [variables.to_owned(), variables.replace("old", "new")].map(|all| {
                spec(
                    image,
                    &Vec::from_iter(all.split(' ')),
                    "db:/var/lib/mysql",
                    "s",
                )
            });
            let recipes = Vec::from_iter(changes(&old, &new).into_iter().map(|it| it.1));
            assert!(recipes.iter().all(|recipe| !recipe.contains('\'')));
            let directory = tempfile::tempdir().unwrap();
            // The server ends with its PID namespace.
            let output = Command::new("unshare")
                .args(["-mnpf", "--mount-proc", "sh", "-exc", script])
                .envs(variables.split(' ').filter_map(|it| it.split_once('=')))
                .envs([("IMAGE", image), ("NEW", r#"a 'b' "c" \d $e"#)])
                .env("RECIPE", recipes.join("\n"))
                .env("MYSQL", &mysql)
                .current_dir(&directory)
                .output()
                .unwrap();
            let errors = String::from_utf8_lossy(&output.stderr);
            assert!(output.status.success(), "{image}: {errors}");
        }
    }
}
