//! The guide to removing an application. Its volume is local here; `cli/tests/deploy` removes a mirrored one.

use std::fs;

use crate::team::desk::assert_has;

const GUIDE: &str = include_str!("../../../docs/guide/deploy/remove-an-application.md");
const SERVICES: &str = "stacks:
  shop:
    file: apps/shop/compose.yml
    services:
      db: {backup_scripts: [{name: shop_db, directory: /data}]}
";
const COMPOSE: &str = "services:
  db:
    image: p-hive2.test:5000/box:1
    command: [sh, -c, 'echo row >/data/table; sleep 1d']
    stop_grace_period: 1s
    ports: [{target: 80, published: 19100, mode: host}]
    volumes: [db:/data, media:/media]
    secrets: [password]
    deploy: {endpoint_mode: dnsrr, update_config: {monitor: 1s}, placement: {constraints: [node.hostname == p-hive0]}}
volumes: {db: {}, media: {}}
secrets: {password: {external: true, name: shop_password}}
";

#[test]
#[ignore = "suite apply"]
fn the_guide_leaves_nothing_of_an_application() {
    let settings = "number_of_managers: 1\n    firewall: {published_ports: below-10000}";
    let Some(team) = crate::jobs::start(settings, SERVICES) else {
        return;
    };
    let site = team.site("alice");
    fs::create_dir_all(site.join("apps/shop")).unwrap();
    fs::write(site.join("apps/shop/compose.yml"), COMPOSE).unwrap();
    let deploy = "echo x | hive secret set shop_password; hive apply --yes --timeout 120";
    assert_has(
        &team.ok("alice", deploy),
        &["port 19100/tcp of shop_db is reachable only from the stage's network"],
    );
    team.ok("alice", "hive backup run -l shop_db");
    let left = || {
        let objects = "for kind in service secret config network volume; do docker $kind ls; done";
        let hosts = [
            (0, objects),
            (1, "docker volume ls"),
            (2, "ls -R /home/admin/backup"),
        ];
        let mut text = hosts
            .map(|(host, script)| team.stage.sh(host, script))
            .join("\n");
        text += &team.ok("alice", "cat hive.lock; find apps secrets");
        Vec::from_iter(
            text.lines()
                .filter(|line| line.contains("shop"))
                .map(str::to_owned),
        )
    };
    assert!(left().len() > 6, "{:?}", left());

    fs::write(
        site.join("inventory/services.yml"),
        "plugin: hive_services\n",
    )
    .unwrap();
    assert_has(
        &team.run("alice", "hive plan").1,
        &[
            "! ENDS the backup shop_db",
            "`hive docker network rm shop_default`",
        ],
    );
    let blocks = GUIDE.split("```sh\n").skip(1);
    for line in blocks.flat_map(|block| block.split("```").next().unwrap().lines()) {
        let command = (line.split(" #").next().unwrap())
            .replace("hive2", "p-hive2")
            .replace("--prune", "--prune --yes")
            .replace("secret rm", "secret rm --yes")
            .replace(" -D ", " -D --yes ");
        // As the guide says, the containers have to stop first.
        if command.contains(" -D ") {
            team.stage
                .wait_until(0, "test -z \"$(docker ps -aq -f name=shop)\"");
        }
        println!("{}", team.ok("alice", &command));
    }
    assert_eq!(left(), [""; 0]);
    assert!(!team.ok("alice", "hive plan").contains("shop"));
}
