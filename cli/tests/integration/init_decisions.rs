//! What `hive init` decides about a Compose file, what it asks, and that the advice for an open question works.

#![allow(clippy::unwrap_used, reason = "a test fails by panicking")]

use std::fs;

use crate::git::shell;
use crate::init::{assert_strictly_valid, init, on_terminal};
use crate::site::{Site, assert_has};

const WEB: &str = "services:\n  web:\n    image: web\n    ports: ['8080:80']\n";
const WITH_DOMAIN: &str =
    "--servers 192.0.2.4,198.51.100.4,203.0.113.4 --compose app --domain a.example.com";
const SERVICES: &str = "shop/inventory/services.yml";

fn application(compose: &str, files: &[(&str, &str)]) -> Site {
    let site = Site::empty();
    site.write("app/compose.yml", compose);
    for (path, text) in files {
        site.write(&format!("app/{path}"), text);
    }
    site
}

fn read(site: &Site, path: &str) -> String {
    fs::read_to_string(site.path(path)).unwrap()
}

fn hive(site: &Site, arguments: &str) -> String {
    site.hive_in(&site.path("shop"), &Vec::from_iter(arguments.split(' ')))
}

#[track_caller]
fn plan(site: &Site) -> String {
    let plan = hive(site, "-s production plan --reveal");
    assert_has(&plan, &["exit 100"]);
    plan
}

#[track_caller]
fn edit(site: &Site, from: &str, to: &str) {
    let text = read(site, SERVICES);
    assert!(text.contains(from), "{from}: {text}");
    site.write(SERVICES, &text.replacen(from, to, 1));
}

/// Deletes the open questions, which must stop a deployment until then.
#[track_caller]
fn close_questions(site: &Site) {
    assert_has(&hive(site, "plan"), &["exit 1\n", "open question"]);
    let text = read(site, SERVICES);
    let lines = text.lines().filter(|line| !line.starts_with("      - "));
    site.write(SERVICES, &Vec::from_iter(lines).join("\n"));
}

fn answer(site: &Site, typed: &str) -> String {
    let output = on_terminal(site, &format!("exec hive init shop {WITH_DOMAIN}"), typed);
    assert_strictly_valid(site, "shop");
    output
}

#[test]
fn the_override_file_is_deployed_only_on_request() {
    let debugger = [(
        "compose.override.yml",
        "services: {web: {command: [debugger]}}",
    )];
    for option in ["app", "app/compose.yml"] {
        let site = application(WEB, &debugger);
        let output = init(&site, &WITH_DOMAIN.replace("app", option));
        assert_has(&output, &["exit 0", "compose.override.yml is left out"]);
        site.write("shop/apps/shop/compose.override.yml", debugger[0].1);
        assert!(!plan(&site).contains("debugger"));

        // As release 0.5.0 wrote it.
        edit(&site, "[apps/shop/compose.yml]", "apps/shop/compose.yml");
        let refusal = hive(&site, "plan");
        assert_has(&refusal, &["exit 1\n", "whether to deploy"]);
        let both = refusal
            .split('`')
            .rfind(|part| part.starts_with("file: ["))
            .unwrap();
        edit(&site, "file: apps/shop/compose.yml", both);
        assert_has(&plan(&site), &["debugger"]);
    }
    let site = application(WEB, &debugger);
    answer(&site, "yes\n");
    assert_has(&plan(&site), &["debugger"]);
}

#[test]
fn the_same_services_are_selected_as_by_docker_compose() {
    let more =
        "services:\n  db: {image: redis}\n  mail: {image: '${MAIL:-none}', profiles: [mail]}";
    let site = application(
        WEB,
        &[
            ("more.yml", more),
            (".env", "COMPOSE_FILE=compose.yml:more.yml"),
        ],
    );
    assert_has(
        &init(&site, WITH_DOMAIN),
        &["exit 0", "db: redis", "mail: left out"],
    );
    assert_has(&plan(&site), &["create service shop_db"]);

    let site = application(WEB, &[("more.yml", more), ("live.env", "MAIL=postfix")]);
    let options = "--servers 192.0.2.4 --compose app/compose.yml --compose app/more.yml --env-file app/live.env --profile mail";
    assert_has(&init(&site, options), &["exit 0"]);
    assert_has(&plan(&site), &["create service shop_db", "image: postfix"]);
}

#[test]
fn a_guessed_route_is_an_open_question() {
    for (ports, open) in [
        ("[]", "80 is only a guess"),
        ("['1:8056'], expose: [9000]", "8056 is only a guess"),
        (
            "['127.0.0.1:1:5044', '127.0.0.1:2:9000']",
            "5044 is only a guess",
        ),
    ] {
        let compose = format!("services: {{web: {{image: web, ports: {ports}}}}}");
        let site = application(&compose, &[]);
        assert_has(&init(&site, WITH_DOMAIN), &["exit 1\n", open]);
        close_questions(&site);
        assert!(!read(&site, SERVICES).contains("http_port"));
        edit(
            &site,
            "domain: a.example.com",
            "domain: a.example.com\n        http_port: 9000",
        );
        assert_strictly_valid(&site, "shop");

        let site = application(&compose, &[]);
        answer(&site, "http\n9000\nno\n");
        assert_has(
            &plan(&site),
            &["a.example.com to port 9000 of service shop_web"],
        );
    }
    let console = "services:\n  web: {image: web, expose: [3000]}\n  sql: {image: console, ports: ['127.0.0.1:81:8080']}";
    let site = application(console, &[]);
    assert_has(
        &init(&site, WITH_DOMAIN),
        &["exit 1\n", "Which service gets a.example.com"],
    );
    assert!(!read(&site, SERVICES).contains("  domain:"));
    let site = application(console, &[]);
    assert_has(
        &answer(&site, "web\n"),
        &["https://a.example.com: port 3000 of web"],
    );
}

#[test]
fn a_bundled_proxy_gives_way_to_the_service_that_it_routes() {
    let compose = "services:
  edge: {image: edge, ports: ['80:80', '443:443'], volumes: ['/var/run/docker.sock:/s:ro', 'certs:/c']}
  web: {image: web, depends_on: [edge], labels: [traefik.http.services.w.loadbalancer.server.port=5678]}
  tls: {image: tls, ports: ['8443:443'], volumes: ['./absent.pem:/key.pem:ro']}
  updater: {image: updater, volumes: ['/var/run/docker.sock:/s']}
volumes: {certs: {}}";
    let site = application(compose, &[]);
    answer(&site, "yes\nyes\nyes\n");
    let plan = plan(&site);
    assert_eq!(plan.matches("create service shop_").count(), 1, "{plan}");
    assert!(
        plan.contains("port 5678 of service shop_web") && !plan.contains("shop_edge"),
        "{plan}"
    );
}

#[test]
fn only_confirmed_ports_are_published_and_the_firewall_passes_them() {
    let compose = format!(
        "{WEB}  cache: {{image: kv, ports: ['6379:6379']}}
  series: {{image: 'series:pg17', ports: ['15432:5432'], environment: {{POSTGRES_PASSWORD: '${{P}}'}}}}
  video: {{image: video, ports: ['10000:10000/udp'], depends_on: [web]}}"
    );
    let published = |site: &Site| {
        let plan = plan(site);
        ["6379", "15432", "10000", "8080"].map(|port| plan.contains(&format!("ports.{port}")))
    };
    let variables = [(".env", "P=hunter2")];
    let site = application(&compose, &variables);
    let output = init(&site, WITH_DOMAIN);
    assert_has(
        &output,
        &[
            "exit 1\n",
            "cache 6379:6379: not published",
            "series: every night",
            "series:/var/lib/postgresql/data: a mirrored",
        ],
    );
    close_questions(&site);
    assert_eq!(published(&site), [false; 4]);

    let site = application(&compose, &variables);
    assert_has(
        &answer(&site, "yes\n"),
        &["10000/udp: published to everybody"],
    );
    assert_eq!(published(&site), [false, false, true, false]);
    assert_has(
        &read(&site, "shop/inventory/hive.yml"),
        &[r#"allow: [{ports: ["10000/udp"]}]"#],
    );

    let site = application(&compose, &variables);
    assert_has(
        &init(&site, "--servers 192.0.2.4 --compose app"),
        &["exit 0"],
    );
    assert_eq!(published(&site), [false, false, true, true]);
}

#[test]
fn localhost_is_reported_until_the_site_sets_the_variable() {
    let compose = format!("{WEB}    env_file: .env");
    let variables = [(
        ".env",
        "BASE_URL=http://localhost:8080/app\nCACHE=redis://:hunter2@localhost:6379",
    )];
    let site = application(&compose, &variables);
    let output = init(&site, WITH_DOMAIN);
    assert_has(
        &output,
        &[
            "web: CACHE names localhost",
            "probably has to be https://a.example.com/app",
        ],
    );
    assert!(!output.contains("hunter2"));
    let warning = hive(&site, "check --strict");
    assert_has(&warning, &["exit 1\n", "1 warning"]);
    let advice = warning
        .split('`')
        .find(|part| part.starts_with("environment"))
        .unwrap();
    edit(
        &site,
        "http_port: 80",
        &format!("http_port: 80\n        {advice}"),
    );
    assert_strictly_valid(&site, "shop");

    let site = application(&compose, &variables);
    answer(&site, "yes\n");
    assert_has(&plan(&site), &["BASE_URL: https://a.example.com/app"]);
}

#[test]
fn what_a_service_writes_is_mirrored_and_other_storage_stays() {
    let long = "/mnt/docker-volumes/department/customization/all-extensions";
    let compose = format!(
        "{WEB}    volumes: ['./state:/etc/shop', 'media:/media', './users.db:/users.db', '../web.conf:/web.conf:ro', '{long}:/x']
  db: {{image: 'postgres:18', volumes: ['./sql:/docker-entrypoint-initdb.d']}}
volumes:
  media: {{driver_opts: {{type: nfs, o: 'addr=192.0.2.9', device: ':/media'}}}}"
    );
    let files = [
        ("state/notes.sqlite3", "rows"),
        ("users.db", "rows"),
        ("../web.conf", "a"),
        ("sql/a.sql", "b"),
    ];
    let site = application(&compose, &files);
    assert_has(
        &init(&site, WITH_DOMAIN),
        &[
            "exit 0",
            "./state: a mirrored volume of 10 GB; its content is not copied",
        ],
    );
    assert_has(
        &hive(&site, "check"),
        &["`./users.db` is mounted as a read-only copy", "1 warning"],
    );
    assert_has(
        &plan(&site),
        &[
            "volumes./etc/shop.driver: drbd",
            "volumes./x.driver: drbd",
            "volumes./var/lib/postgresql.driver: drbd",
            "addr=192.0.2.9",
            "configs./web.conf",
            "configs./docker-entrypoint-initdb.d/a.sql",
        ],
    );
    assert_eq!(shell(&site, "grep -rlx rows shop || true"), "");

    // As release 0.5.0 wrote it.
    edit(
        &site,
        "      ./state: 10G",
        "      ./state: 10G\n      ./users.db: files\n      media: 10G",
    );
    assert_has(
        &hive(&site, "check"),
        &["exit 0", "`media: {size: SIZE, name: shop_media}`"],
    );
    edit(&site, "media: 10G", "media: {size: 1G, name: shop_media}");
    assert_strictly_valid(&site, "shop");
}

#[test]
fn what_a_service_reads_never_becomes_an_empty_volume() {
    let compose = format!(
        "{WEB}    volumes: ['./settings.json:/settings.json', '/srv/conf.d:/conf.d:ro', './conf:/etc/web']"
    );
    let site = application(&compose, &[("conf/web.ini", "a")]);
    let output = init(&site, WITH_DOMAIN);
    assert_has(
        &output,
        &[
            "exit 1\n",
            "./settings.json: does not exist",
            "/srv/conf.d is not copied",
            "writable directory",
        ],
    );
    assert!(!read(&site, SERVICES).contains("10G"));
    close_questions(&site);
    site.write("shop/apps/shop/settings.json", "{}");
    edit(
        &site,
        "    services:",
        "    volumes: {/srv/conf.d: none, ./conf: files}\n    services:",
    );
    assert_strictly_valid(&site, "shop");
    assert_has(
        &plan(&site),
        &["configs./etc/web/web.ini", "configs./settings.json"],
    );
}

#[test]
fn a_nested_directory_is_refused_only_while_it_is_mounted_and_undecided() {
    let compose = format!("{WEB}    volumes: ['./config:/config', './config/ca:/ca']");
    let site = application(
        &compose,
        &[("live.yml", "services: {web: {volumes: ['./ca:/ca']}}")],
    );
    assert_has(
        &init(&site, "--compose app/compose.yml --compose app/live.yml"),
        &["exit 0"],
    );
    let site = application(&compose, &[]);
    assert_has(
        &init(&site, WITH_DOMAIN),
        &["exit 1\n", "`./config/ca: {size: 10G, name: NAME}`"],
    );
    edit(
        &site,
        "./config/ca: 10G",
        "./config/ca: {size: 10G, name: ca}",
    );
    assert_strictly_valid(&site, "shop");
}

#[test]
fn a_service_that_may_end_is_not_repeated_unless_asked() {
    let compose = format!(
        "{WEB}    restart: always\n  base: {{image: web}}\n  load: {{image: web, restart: 'no', command: load}}"
    );
    let site = application(&compose, &[]);
    assert_has(
        &init(&site, WITH_DOMAIN),
        &[
            "exit 1\n",
            "`load` has `restart: no`",
            "Should service `base` run once",
        ],
    );
    close_questions(&site);

    // As release 0.5.0 wrote it.
    edit(
        &site,
        "    services:",
        "    ignore: [load.restart]\n    services:",
    );
    assert_has(
        &hive(&site, "check"),
        &["exit 0", "`load` runs again each time"],
    );
    edit(&site, "ignore: [load.restart]", "one_shot: [load]");
    assert_strictly_valid(&site, "shop");

    let site = application(&compose, &[]);
    answer(&site, "never\nonce\n");
    let plan = plan(&site);
    assert!(
        plan.contains("hive.one-shot") && !plan.contains("shop_base"),
        "{plan}"
    );
}

#[test]
fn a_copied_context_has_neither_ignored_files_nor_passwords() {
    let compose = "services: {web: {build: {context: .., dockerfile: docker/web, target: run, args: {V: '2'}}, ports: ['80:80']}}";
    let site = Site::empty();
    site.write("app/docker/compose.yml", compose);
    site.write("app/docker/web", "FROM web AS run\nCOPY . .");
    site.write("app/.dockerignore", "node_modules\ndocker");
    site.write("app/.env.local", "API_KEY=hunter2");
    site.write("app/main.js", "");
    shell(
        &site,
        "mkdir app/node_modules; cd app/node_modules; seq 5001 | xargs touch",
    );
    assert_has(
        &init(&site, "--compose app/docker"),
        &["exit 0", "later commits do not arrive"],
    );
    assert_strictly_valid(&site, "shop");
    let copied = shell(&site, "cd shop/apps/shop; find . -type f | LC_ALL=C sort");
    assert_eq!(
        copied,
        "./.dockerignore\n./docker/compose.yml\n./docker/web\n./main.js\n"
    );
}

#[test]
fn beside_the_source_nothing_is_copied_or_changed_and_git_gets_no_password() {
    let compose = "services:
  web:
    build: .
    image: example.com/shop
    ports: ['8080:80']
    env_file: [.env, settings.env]
    secrets: [key]
    volumes: ['.:/app', '/app/node_modules', './uploads:/uploads']
secrets: {key: {file: secrets/key.txt}}";
    let site = application(
        compose,
        &[
            ("Dockerfile", "FROM web\nWORKDIR /app\nCOPY . ."),
            (".gitignore", "secrets/\n.env.*\nnode_modules"),
            ("settings.env", "COLOR=red"),
            ("tests/test_web.py", ""),
        ],
    );
    shell(
        &site,
        "cd app; git init -q; git add -A; git -c user.name=a -c user.email=a@a.example.com commit -qm first",
    );
    for (path, text) in [
        (".env", "DB_PASSWORD=hunter2"),
        ("secrets/key.txt", "hunter3"),
        ("uploads/a.jpg", "hunter4"),
        ("node_modules/a", ""),
    ] {
        site.write(&format!("app/{path}"), text);
    }
    let output = site.hive_in(&site.path("app"), &["init", "--domain", "a.example.com"]);
    assert_has(&output, &["exit 0", ".env is encrypted", "./: not mounted"]);
    assert_strictly_valid(&site, "app");
    assert_eq!(
        shell(
            &site,
            "cd app; git diff --name-only; cat .env; ls apps 2>&-; true"
        ),
        ".gitignore\nDB_PASSWORD=hunter2"
    );
    assert_eq!(
        shell(
            &site,
            "cd app; git add -A; git grep --cached hunter; git ls-files secrets | wc -l"
        ),
        "2\n"
    );
    assert_has(
        &read(&site, "app/inventory/group_vars/all.yml"),
        &["exclude: [node_modules, uploads]"],
    );

    // A later commit arrives, and the developer's own values do not.
    site.write("app/settings.env", "COLOR=blue");
    site.write("app/.env", "DB_PASSWORD=local");
    let plan = site.hive_in(&site.path("app"), &["plan", "--reveal"]);
    assert_has(
        &plan,
        &[
            "COLOR: blue",
            "DB_PASSWORD: hunter2",
            "build container image of app_web",
        ],
    );
    assert!(!plan.contains("volume app_web_app_node_modules"), "{plan}");
}

#[test]
fn a_password_in_the_compose_file_is_reported_until_each_stage_has_its_own() {
    let site = application(
        &format!("{WEB}    environment: {{ADMIN_PASSWORD: sample}}"),
        &[],
    );
    let advice = "secret edit apps/shop/.env";
    assert_has(
        &init(&site, WITH_DOMAIN),
        &["in clear text: ADMIN_PASSWORD", advice],
    );
    let script = format!(
        "cd shop; sed -i 's/sample/\"${{OWN}}\"/' apps/shop/compose.yml
        for stage in private production; do EDITOR=\"echo OWN=of-$stage >\" hive -s $stage {advice}; done"
    );
    shell(&site, &script);
    assert_strictly_valid(&site, "shop");
    assert_has(&plan(&site), &["ADMIN_PASSWORD: of-production"]);
}

#[test]
fn a_sample_address_is_replaced_and_other_addresses_stay() {
    let variables = "    environment: {APP_URL: 'https://shop.local', FRONT_URL: 'http://0.0.0.0:8080/', SMTP_DOMAIN: example.com, SSO_URL: 'https://sso.example.net'}";
    let site = application(&format!("{WEB}{variables}"), &[]);
    answer(&site, "yes\nno\n");
    assert_has(
        &plan(&site),
        &[
            "APP_URL: https://a.example.com\n",
            "FRONT_URL: http://0.0.0.0:8080/",
            "SMTP_DOMAIN: example.com",
        ],
    );
}

#[test]
fn mounted_source_is_omitted_only_if_the_image_has_it() {
    let compose = "services: {web: {build: src, ports: ['80:80'], volumes: ['./src:/www']}}";
    let site = application(
        compose,
        &[
            (
                "src/Dockerfile",
                "FROM php\nCOPY php.ini /www\nCOPY . /other",
            ),
            ("src/index.php", "page"),
        ],
    );
    assert_has(&init(&site, WITH_DOMAIN), &["exit 1\n", "./src: undecided"]);
}
