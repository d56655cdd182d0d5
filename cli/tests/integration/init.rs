//! `hive init` as a person sees it.

use crate::site;

use site::{Site, assert_has};

#[test]
fn it_writes_a_site_and_says_what_comes_next() {
    let site = Site::empty();
    assert_eq!(
        site.hive(&["init", "my"]),
        "exit 0\n--- out\n--- err\nWrote\n  my/inventory/hive.yml\n  my/inventory/services.yml\n  my/tests/web.sh\n\
         Next:\n  cd my\n  hive apply            bake, boot and deploy stage `private` in QEMU\n  \
         hive ssh -t p-hive0   log in\nAfter an edit, run `hive check`, `hive plan` and `hive apply`.\n"
    );
    assert_eq!(
        std::fs::read_to_string(site.path("my/.gitignore")).unwrap(),
        ".hive/\n"
    );
}

#[test]
fn it_never_overwrites() {
    let site = Site::sample();
    site.edit("name: hive.example", "name: mine.example");
    assert_eq!(
        site.hive(&["init", "."]),
        "exit 1\n--- out\n--- err\nerror: ./inventory/hive.yml already exists; nothing was \
         written\n  hint: choose an empty directory (`hive init DIR`), or continue with this \
         site: `hive apply`\n"
    );
    assert!(
        std::fs::read_to_string(site.path("inventory/hive.yml"))
            .unwrap()
            .contains("mine.example")
    );
}

const SERVERS: &str = "192.168.10.11,192.168.10.12,192.168.10.13";
/// Has one of each thing that `hive init` decides.
const COMPOSE: &str = r#"services:
  web:
    image: registry.example.com/shop:1.4
    ports: ["8080:3000", "443:443", "127.0.0.1:2222:22"]
    env_file: web.env
    cpu_shares: 512
    volumes:
      - ./uploads:/uploads
      - ./conf:/etc/shop:ro
      - ./logo.png:/logo.png
      - /etc/localtime:/etc/localtime:ro
      - /var/cache/shop
  worker: {build: ./worker, restart: always, volumes: ["./uploads:/uploads:ro"]}
  db:
    image: postgres:17
    ports: ["5432:5432"]
    environment: {POSTGRES_PASSWORD: "${PASSWORD:?}", POSTGRES_DB: shop}
    volumes: ["db:/var/lib/postgresql/data"]
  maria:
    image: docker.io/library/mariadb:11
    environment: [MARIADB_ROOT_PASSWORD=$PASSWORD, MARIADB_DATABASE=old]
    volumes: ["/srv/maria:/var/lib/mysql"]
volumes:
  db:
"#;

fn with_application() -> Site {
    let site = Site::empty();
    for (path, text) in [
        ("compose.yml", COMPOSE),
        (".env", "PASSWORD=hunter2\n"),
        ("web.env", "MODE=production\n"),
        ("conf/shop.ini", "[shop]\n"),
        ("logo.png", "PNG"),
        ("worker/Dockerfile", "FROM scratch\n"),
        ("uploads/photo.jpg", "JPEG"),
        ("notes.txt", "unrelated"),
    ] {
        site.write(&format!("app/{path}"), text);
    }
    site
}

pub fn init(site: &Site, options: &str) -> String {
    site.hive(&Vec::from_iter(format!("init shop {options}").split(' ')))
}

#[track_caller]
pub fn assert_strictly_valid(site: &Site, directory: &str) {
    let output = site.hive_in(&site.path(directory), &["check", "--strict"]);
    assert!(output.starts_with("exit 0\n"), "{output}");
}

#[test]
fn the_operators_own_site_passes_the_strict_check() {
    for servers in [
        SERVERS,
        "192.168.10.11",
        "192.0.2.4,198.51.100.4,203.0.113.4",
        "203.0.113.4",
    ] {
        let site = with_application();
        let output = init(
            &site,
            &format!("--servers {servers} --compose app --domain shop.example.com"),
        );
        let install = if servers.starts_with("192.168") {
            "flash /dev/sdX"
        } else {
            "--takeover"
        };
        assert_has(
            &output,
            &[
                "exit 0\n",
                install,
                "./uploads: a mirrored volume of 10 GB; its content is not copied",
            ],
        );
        assert_strictly_valid(&site, "shop");
        let services = std::fs::read_to_string(site.path("shop/inventory/services.yml")).unwrap();
        assert_has(
            &services,
            &[
                "./uploads: 10G\n",
                "/srv/maria: 10G\n",
                "\"web:/var/cache/shop\": 10G\n",
                "ignore: [web.cpu_shares]\n",
                "http_port: 3000\n",
                "hive forward shop_db 5432\n        ports: []\n",
                "dump: postgres\n",
                "dump: mariadb\n",
            ],
        );
        // A single disk has to hold the four volumes and their backups.
        let stages = std::fs::read_to_string(site.path("shop/inventory/hive.yml")).unwrap();
        let (_, production) = stages.split_once("  production:\n").unwrap();
        assert_has(production, &["needs 148 GiB", "disk_size: 104\n"]);
        assert!(!services.contains("hunter2") && !output.contains("hunter2"));
        assert!(site.path("shop/apps/shop/worker/Dockerfile").exists());
        assert!(
            !site.path("shop/apps/shop/uploads").exists()
                && !site.path("shop/apps/shop/notes.txt").exists()
        );
    }
    let site = Site::empty();
    assert_has(&init(&site, &format!("--servers {SERVERS}")), &["exit 0\n"]);
    assert_strictly_valid(&site, "shop");
}

#[test]
fn a_compose_file_inside_the_site_stays_where_it_is() {
    let site = Site::empty();
    site.write(
        "compose.yml",
        "services: {web: {image: 'nginx:1.28', ports: ['80:80']}}",
    );
    site.write(".gitignore", ".hive/\nmine\n");
    assert_has(
        &site.hive(&[
            "init",
            "--compose",
            "compose.yml",
            "--domain",
            "example.com",
        ]),
        &["exit 0\n"],
    );
    assert!(!site.path("apps").exists());
    assert_eq!(
        std::fs::read_to_string(site.path(".gitignore")).unwrap(),
        ".hive/\nmine\n"
    );
    assert_strictly_valid(&site, "");
}

#[test]
fn bad_input_writes_nothing() {
    let site = with_application();
    site.write(
        "two.yml",
        "services: {a: {image: a, ports: ['81:80']}, b: {image: b, ports: ['82:80']}}",
    );
    site.write("unset.yml", "services:\n  a: {image: '${IMAGE:?}'}\n");
    site.write("shop/inventory/group_vars/all.yml", "mine: true\n");
    let before = site.files();
    for (options, message) in [
        (
            "--servers 10.0.0.1,10.0.0.2",
            "two servers cannot fail over",
        ),
        ("--servers 10.0.0.1,10.0.0.2,10.0.0.1", "listed twice"),
        ("--servers hive0", "invalid IPv4 address"),
        ("--domain example.com", "--compose"),
        ("--compose missing.yml", "reading missing.yml"),
        ("--compose shop", "has no compose.yaml"),
        ("--compose unset.yml", "unset.yml:2"),
        (
            "--compose two.yml --domain example.com --service c",
            "no service `c`",
        ),
        (
            "--compose app --domain https://example.com",
            "the proxy serves HTTPS",
        ),
        (
            "--compose app --domain {{1+1}}.example.com",
            "is not a domain name",
        ),
        ("--compose app", "group_vars/all.yml already exists"),
    ] {
        let output = init(&site, options);
        assert!(
            !output.starts_with("exit 0") && output.contains(message),
            "{options}: {output}"
        );
        assert_eq!(site.files(), before, "{options}");
    }
}

/// Runs a shell command on a terminal, which gets `typed`.
pub fn on_terminal(site: &Site, command: &str, typed: &str) -> String {
    site.write("typed", typed);
    let output = std::process::Command::new("script")
        .args([
            "-qec",
            &command.replace("hive", env!("CARGO_BIN_EXE_hive")),
            "/dev/null",
        ])
        .env("HIVE_CACHE", site.path("cache"))
        .current_dir(site.path(""))
        .stdin(std::fs::File::open(site.path("typed")).expect("the input was written"))
        .output()
        .expect("`script` is installed");
    assert!(output.status.success(), "{output:?}");
    String::from_utf8_lossy(&output.stdout).into_owned()
}

#[test]
fn it_asks_an_operator_on_a_terminal_but_not_a_script() {
    let site = with_application();
    let typed = format!("nowhere\napp\n10.0.0.1 10.0.0.2\n{SERVERS}\nshop.example.com\n");
    let output = on_terminal(&site, "exec hive init shop", &typed);
    assert_has(
        &output,
        &[
            "reading nowhere",
            "two servers cannot",
            "-s production apply",
        ],
    );
    assert_strictly_valid(&site, "shop");
    assert_has(
        &on_terminal(&site, "exec hive init sample", "\n\n"),
        &["sample/tests/web.sh"],
    );
    let output = on_terminal(&site, "hive init scripted; true", "");
    assert!(
        output.starts_with("Wrote") && output.contains("scripted/tests/web.sh"),
        "{output}"
    );
}
