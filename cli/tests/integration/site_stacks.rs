//! What `hive check` and `hive plan` make of `stacks`, without hosts.

use crate::check_findings::site;
use crate::site::{Site, assert_has};

/// Stack `s`, with the keys of its service `web` and those of its entry in the site.
fn stack(web: &str, entry: &str) -> Site {
    let site = site();
    let compose = format!(
        "version: '2.1'\nservices:\n  web: {{image: web, restart: always, {web}}}\n  db: {{image: db}}\n  \
         extra: {{image: extra, profiles: [more]}}\nvolumes: {{data: {{driver: local}}}}\n"
    );
    site.write("app/compose.yml", &compose);
    site.write(
        "app/.env",
        "A='a b' # comment\nB=${A}!\nC={{ lookup('env', 'HOME') }}\n",
    );
    site.write("app/conf/run.sh", "#!/bin/sh\n");
    site.write("app/conf/sub/empty", "");
    site.write("app/key.pem", "-----BEGIN PRIVATE KEY-----\n");
    site.write("app/image/Dockerfile", "FROM web\n");
    let services = format!(
        "plugin: hive_services\nsecrets: {{password: {{content: p}}}}\nstacks:\n  s: {{file: app, {entry}}}\n"
    );
    site.write("inventory/services.yml", &services);
    site
}

/// Each line has the two arguments of [`stack`] and the texts to expect, or with `!` not to expect.
fn check(command: &[&str], common: &[&str], table: &str) {
    for line in table.lines() {
        let cells = Vec::from_iter(line.split('|').map(str::trim));
        let output = stack(cells[0], cells[1]).hive(command);
        for text in cells[2..].iter().chain(common) {
            let is_found = output.contains(text.trim_start_matches('!'));
            assert_eq!(
                is_found,
                !text.starts_with('!'),
                "{text} for {line}\n{output}"
            );
        }
    }
}

#[test]
fn compose_features_are_planned_without_a_warning() {
    check(
        &["plan", "--reveal"],
        &["exit 100", "!warning"],
        r#"env_file: .env | | environment.B: a b! | environment.C: {{"{{"}} lookup | !s_extra
        env_file: .env, user: '$A' | variables: {A: '{{ hive_stage }}'} | environment.A: private | user: private
        deploy: {labels: {a: '{{ 1 + 1 }}'}} | profiles: more | labels.a: {{ 1 + 1 }} | create service s_extra
        shm_size: 1m, mem_limit: 64m, scale: 2, expose: [80] | | volumes./dev/shm: tmpfs | memory | replicas: 2
        container_name: front, links: ['db:sql'] | | front | sql | labels.hive.depends-on: s_db
        depends_on: {db: {condition: service_completed_successfully}, extra: {required: false}} | | before service s_db changes | replicas: 0
        volumes: ['./conf:/c:ro,z', './key.pem:/k'] | | configs./c/run.sh | 0555 | configs./c/sub/empty | secrets./k
        volumes: ['data:/d:Z', './up/:/u'] | volumes: {data: 1G, ./up: {size: 1G, name: files}} | create volume s_data | volumes./u: volume files | volumes./d.driver: drbd
        volumes: ['./cache:/c', '/run/docker.sock:/s'] | volumes: {./cache: local, /run/docker.sock: none} | volume s_cache | !docker.sock
        ports: ['127.0.0.1:81:8000', '0.0.0.0:222:22'], healthcheck: {test: x} | services: {web: {domain: a.test}} | networks.hive_proxy_network | ports.222 | !ports.81 | "x"]
        healthcheck: {test: x, start_period: 5s, retries: 9} | services: {web: {healthcheck: {retries: 7}}} | start_period: 86400s | retries: 7
        environment: {A: 1, B: 2}, tty: true | services: {web: {environment: {B: 3}, secrets: [password]}} | A: 1 | B: 3 | tty | secrets.password
        | services: {web: {labels: {HIVE_VIP: 192.0.2.99}, jobs: {j: {command: x, schedule: '@daily'}}}} | HIVE_VIP | hive.job.j
        build: image | | build container image of s_web | image_s_web:latest
        build: {context: ., dockerfile: image/Dockerfile, args: [A, UNSET], ssh: [x], pull: true} | ignore: web.build.ssh | build container image of s_web
        build: {dockerfile_inline: FROM web, extra_hosts: ['a:192.0.2.1'], shm_size: 1m} | | build container image of s_web
        environment: {R: '^(a)$'} | | environment.R: ^(a)$
        build: absent | | image: web
        | services: {web: {healthcheck: {test: x, start_period: 5m}}} | start_period: 300s | start_period: 86400s
        healthcheck: {test: x, start_period: 48h} | | start_period: 172800s
        expose: [3000] | services: {web: {domain: a.test, healthcheck: {}}, db: {healthcheck: {test: NONE}}} | start_period: 86400s | a.test to port 3000 of service s_web
        ports: ['25:25', '81:80', '444:443'] | services: {web: {domain: a.test, healthcheck: {}}} | a.test to port 80 of | ports.25 | !ports.81
        ports: [3000, 9000], healthcheck: {test: 'curl http://localhost:3000/'} | services: {web: {domain: a.test}} | to port 3000
        ports: ['81:80'] | services: {web: {domain: false}, db: {domain: []}} | ports.81 | !hive-proxy
        | services: {web: {domain: '{{ absent is defined and absent }}'}} | !hive-proxy | hostname: web.{{.Task.Slot}}.s.internal
        hostname: app, expose: [80] | services: {web: {domain: a.test, healthcheck: {}}} | hostname: app.{{.Task.Slot}}.s.internal | ["web","app"]
        hostname: app, healthcheck: {test: 'pg_isready -h web -U app'} | | hostname: app | hosts.web: 127.0.0.1
        hostname: app, healthcheck: {test: 'pg_isready -U web -d web'} | | !hosts.web
        entrypoint: '', command: serve | | entrypoint: [""]
        build: image, pull_policy: always | | image: web | !build container image
        security_opt: [no-new-privileges, 'label:disable'], privileged: false | | no_new_privileges
        devices: [/dev/dri] | ignore: [web.devices, db] | !unsupported | !s_db
        volumes: ['./key.pem:/k:rw'] | volumes: {./key.pem: files} | secrets./k
        volumes: [/up] | volumes: {/up: 1G, 'db:/var/lib/db/': 1G, 'db:/c': local, 'db:/n': none} | create volume s_web_up | volume s_db_var_lib_db | volume s_db_c | local-data: /c,/n
        volumes: ['./absent:/d'] | available_on: production | !s_web"#,
    );
}

#[test]
fn what_cannot_work_is_reported_with_its_replacement() {
    check(
        &["check", "--strict"],
        &["exit 1"],
        "volumes: ['./data:/d'] | | app/compose.yml:3 | `./data: 10G`
        volumes: ['./conf:/d'] | | writable directory | `files`
        volumes: ['..:/d:ro'] | | the whole site
        env_file: /etc/hostname | | outside the site
        volumes: ['./conf:/d'] | volumes: {./conf: 1G} | is not copied
        volumes: ['data:/d'], scale: 2 | | `volumes` of stack s
        deploy: {placement: {constraints: [node.role == worker]}} | | `s_web` can run on no host
        deploy: {placement: {constraints: [node.hostname == old]}} | services: {web: {placement: {constraints: [node.role == manager]}}} | no stage has a host `old`
        volumes: ['data:/d'] | volumes: {dta: 1G} | inventory/services.yml:4 | did you mean `data`
        volumes: ['data:/d'] | volumes: {data: big} | write a size
        volumes: ['data:/d'] | volumes: {data: {size: 1G, owner: www}} | numeric IDs
        volumes: ['data:/d', './data:/e'] | volumes: {data: 1G, ./data: 1G} | would both become
        volumes: ['./a:/d', './a/b:/e'] | volumes: {./a: 1G, ./a/b: 1G} | is inside
        ports: ['[::1]:80:80'] | | is not published
        ports: [{target: 80, host_ip: 127.0.0.1}] | | is not published
        depends_on: [web] | | depend on each other
        depends_on: [extra] | | active profiles
        build: {context: image, ssh: [default]} | | add `web.build.ssh` to `ignore`
        build: {context: image, target: run} | | has no stage `run`
        build: {context: image, secrets: [absent]} | | is not defined
        build: {context: image, traget: run} | | did you mean `target`
        environment: {DB_PASSWORD: '${DB_PASSWORD:-changeme}'} | | has in clear text: DB_PASSWORD | !changeme
        environment: {URL: 'pg://a:hunter2@db'} | | has in clear text: URL | !hunter2
        | undecided: Why? | open question: Why?
        | services: {wbe: {replicas: 2}} | did you mean `web`
        | variables: {UNUSED: secret-value} | UNUSED | !secret-value
        ports: [3000, 9000] | services: {web: {domain: a.test, healthcheck: {}}} | port 3000 of service `web`, which is a guess | `http_port`
        | services: {web: {domain: true}} | cannot be the boolean
        entrypoint: [] | | keep its image's command
        volumes: ['./key.pem:/k:rw'] | | cannot write
        volumes: ['/srv/logs:/l'] | volumes: {/srv/logs: local} | Swarm does not create it
        volumes: [/up] | | write `web:/up: 10G`
        | volumes: {/var/lib/db: 1G} | `SERVICE:/var/lib/db`
        | volumes: {'bd:/d': 1G} | has no service `bd`
        volumes: ['data:/d'] | volumes: {'web:/d': 1G} | already mounts `data`
        volumes: ['data:/d:ro'] | volumes: {data: local}, services: {db: {volumes: [{source: s_data, target: /d, type: volume}]}} | s_db, s_web share the local volume s_data
        network_mode: host, cpu_shares: 2 | | not created until | add `web.network_mode` to `ignore` | `web.cpu_shares`
        security_opt: ['seccomp:own.json'] | | `web.security_opt`
        user: '${WHO:?}' | | set WHO in `variables` of the stack
        | ignore: web.devices | do not have
        | profiles: mor | no service has the profile",
    );
}

#[test]
fn a_compose_file_precedes_the_defaults_for_all_services() {
    let site = stack(
        "command: serve, user: '1000', environment: {MODE: file}, mem_limit: 64m",
        "",
    );
    site.write(
        "inventory/group_vars/services.yml",
        "hive_command: [sleep]\nhive_user: root\nhive_mem_limit: 1G\nhive_environment: {MODE: default, TZ: UTC}\n",
    );
    let web = || {
        let plan = site.hive(&["plan", "--reveal"]);
        plan.split_once("create service s_web")
            .unwrap()
            .1
            .to_owned()
    };
    assert_has(
        &web(),
        &["[\"serve\"]", "user: 1000", "MODE: file", "TZ: UTC", "64"],
    );
    site.write("inventory/host_vars/s_web.yml", "hive_user: '7'\n");
    assert_has(&web(), &["user: 7"]);
}

#[test]
fn a_broken_compose_file_stops_only_what_needs_it() {
    let site = stack("", "");
    site.write("app/compose.override.yml", "services: [");
    assert_has(
        &site.hive(&["plan", "--prune"]),
        &["exit 1\n", "app/compose.override.yml"],
    );
    assert_has(&site.hive(&["list-hosts"]), &["exit 0"]);
}

#[test]
fn a_routed_service_is_neither_rolled_back_nor_run_in_two_versions_unless_asked() {
    let settings = |update: &str| {
        let entry = format!(
            "services: {{web: {{domain: a.test, healthcheck: {{}}, http_port: 80, {update}}}}}"
        );
        let plan = stack("", &entry).hive(&["plan"]);
        let (_, web) = plan.split_once("create service s_web").unwrap();
        [
            "update.failure_action: rollback",
            "update.order: start-first",
        ]
        .map(|line| web.contains(line))
    };
    assert_eq!(settings(""), [false; 2]);
    assert_eq!(
        settings("update_config: {failure_action: rollback, order: start-first}"),
        [true; 2]
    );
}

#[test]
fn check_fails_like_plan_and_shows_the_warnings_too() {
    for image in ["web", "{from: debian, roles: [setup]}"] {
        let entry = format!("services: {{web: {{domain: a.test}}, db: {{image: {image}}}}}");
        let site = stack("volumes: ['./data:/d'], expose: [80]", &entry);
        site.write("roles/setup/tasks/main.yml", "[]");
        let error = "error: cannot mount `./data`";
        assert_has(
            &site.hive(&["check"]),
            &["exit 1\n", error, "has no `healthcheck`"],
        );
        assert_has(&site.hive(&["plan"]), &["exit 1\n", error]);
    }
}

#[test]
fn check_warns_of_a_file_that_a_clone_would_lack() {
    let site = stack("volumes: ['./conf:/c:ro']", "");
    site.write("app/.gitignore", ".env\n*.sh\nunread\n");
    site.write("app/unread", "");
    let git = |arguments: &[&str]| {
        let mut git = std::process::Command::new("git");
        assert!(
            git.arg("-C")
                .arg(site.path(""))
                .args(arguments)
                .status()
                .unwrap()
                .success()
        );
    };
    assert_has(&site.hive(&["check", "--strict"]), &["exit 0"]);
    git(&["init", "-q"]);
    let expected = [
        "Git ignores app/.env",
        "Git ignores app/conf/run.sh",
        "2 warnings",
    ];
    assert_has(&site.hive(&["check"]), &expected);
    git(&["add", "-f", "app/.env", "app/conf/run.sh"]);
    assert_has(&site.hive(&["check", "--strict"]), &["exit 0"]);
}

#[test]
fn check_names_an_external_network_that_blocks_the_plan() {
    let site = stack("networks: [outer]", "");
    site.write(
        "app/compose.override.yml",
        "networks: {outer: {external: true}}",
    );
    assert_has(
        &site.hive(&["check", "--strict"]),
        &["exit 1\n", "`networks: {outer: {}}`"],
    );
    site.write(
        "inventory/networks.yml",
        "plugin: hive_services\nservices: {}\nnetworks: {outer: {}}",
    );
    assert_has(&site.hive(&["check", "--strict"]), &["exit 0"]);
    assert!(!site.hive(&["plan"]).contains("blocked"));
}

#[test]
fn a_stage_without_a_route_has_no_proxy() {
    for domain in [
        "[]",
        "''",
        "false",
        "'{{ name | default(omit) }}'",
        "['{{ name | default(\"\") }}']",
    ] {
        let site = site();
        let services = format!(
            "plugin: hive_services\nservices: {{web: {{image: web, ports: ['80:80'], domain: {domain}}}}}"
        );
        site.write("inventory/services.yml", &services);
        let plan = site.hive(&["plan"]);
        assert!(
            plan.contains("create service web") && !plan.contains("hive-proxy"),
            "{domain}: {plan}"
        );
    }
}

#[test]
fn a_volume_needs_no_service() {
    let site = site();
    site.write("inventory/volumes.yml", "plugin: hive_services\nvolumes: {aa: '{{ 1 + 1 }}G', bb: {size: 1G, available_on: staging}}");
    // As in 0.3.0, a block of this name may hold only anchors.
    site.write(
        "inventory/old.yml",
        "plugin: hive_services\nvolumes: &v []\nservices: {web: {image: web, volumes: *v}}",
    );
    let plan = site.hive(&["plan"]);
    assert!(
        plan.contains("create volume aa") && !plan.contains("volume bb"),
        "{plan}"
    );
}
