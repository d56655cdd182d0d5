//! New tasks are probed early, and no task restarts for that.

use super::Site;
use crate::team::desk::assert_has;

#[test]
#[ignore = "suite pins"]
fn new_tasks_are_probed_early_unless_the_image_says_otherwise() {
    let Some(site) = Site::start() else { return };
    let template = "{{with .Spec.TaskTemplate.ContainerSpec.Healthcheck}}{{.StartPeriod}} {{.StartInterval}}{{end}}";
    let timing = || site.team.inspect("web", template).trim().to_owned();
    site.ok(
        r#"python3 ../publish.py web:0 1; HEALTHCHECK={} python3 ../publish.py web:1 1
        HEALTHCHECK='{"StartPeriod": 600000000000}' python3 ../publish.py web:2 2"#,
    );
    site.services("services: {web: {image: 'REGISTRY/web:1', labels: {round: first}}}");
    // Docker's own first check comes after 30 s.
    let applied = site.ok("hive apply --yes --timeout 25; hive plan");
    assert!(!applied.contains("healthcheck"));
    assert_eq!(timing(), "30s 500ms");

    let tasks = site.tasks("web");
    site.ok("sed -i s/first/second/ inventory/services.yml; hive apply --yes; hive plan");
    assert_eq!((site.tasks("web"), timing().as_str()), (tasks, "30s 500ms"));

    for (tag, expected) in [(2, "0s 500ms"), (1, "30s 500ms"), (0, "")] {
        site.ok(&format!("hive deploy web={tag} --timeout 25"));
        assert_eq!(timing(), expected);
    }

    // As 0.5.0 has deployed it.
    let update = format!(
        "docker service update -q --image {}/web:1 web",
        super::REGISTRY
    );
    site.team.stage.sh(0, &update);
    let tasks = site.tasks("web");
    assert_has(
        &site.ok("hive apply --yes; hive plan"),
        &["matches the site"],
    );
    assert_eq!(site.tasks("web"), tasks);
}
