//! Jobs, with the CLI, `hived` and the site registry.

mod elections;
mod maintenance;
mod one_off;
mod pre_deploy;
mod schedules;

use std::fs;

use hive_inventory::jobs::RUNNER_LABEL;
use hive_testkit::wait;
use serde_json::Value;

use crate::team::desk::Team;

const IMAGE: &str = "p-hive2.test:5000/box";

/// A stage whose registry has `box:1` to `box:4`, each with its tag in `/tag`. In `services`, `IMAGE` is that image and
/// `SHARED` mounts a directory of all hosts at `/shared`.
pub fn start(settings: &str, services: &str) -> Option<Team> {
    let team = Team::without_services(settings)?;
    team.stage.sh(2, &format!(
        "mkdir -p shared /run/image/bin; cp $(command -v busybox) /run/image/bin; ln -s busybox /run/image/bin/sh
         docker login -u hive --password-stdin p-hive2.test:5000 <alice/site/.hive/private/registry_password
         for tag in 1 2 3 4; do
             echo $tag >/run/image/tag; tar -C /run/image -c . | docker import - {IMAGE}:$tag; docker push {IMAGE}:$tag
         done"
    ));
    let mount = format!(
        "{{source: {}, target: /shared}}",
        team.stage.path("shared").display()
    );
    let services = services.replace("IMAGE", IMAGE).replace("SHARED", &mount);
    let inventory = team.site("alice").join("inventory");
    fs::write(
        inventory.join("services.yml"),
        format!("plugin: hive_services\n{services}"),
    )
    .unwrap();
    // Namespaces lack IPVS.
    let defaults = "hive_stop_grace_period: 1s\nhive_update_config: {monitor: 1s}\nhive_endpoint_mode: dnsrr\n\
        hive_command: [sh, -c, sleep 1d]\n";
    fs::write(inventory.join("group_vars/services.yml"), defaults).unwrap();
    Some(team)
}

impl Team {
    /// Runs a script in the shared directory.
    fn shared(&self, script: &str) -> String {
        self.stage.sh(0, &format!("cd shared; {script}"))
    }

    /// The lines of a shared file, once it has at least `count`.
    fn lines(&self, file: &str, count: usize) -> Vec<String> {
        wait(&format!("line {count} of {file}"), || {
            let text = fs::read_to_string(self.stage.path("shared").join(file)).ok()?;
            Some(Vec::from_iter(text.lines().map(str::to_owned)))
                .filter(|lines| lines.len() >= count)
        })
    }

    /// A job in `hive job ls --json`, once it meets the condition.
    fn job(&self, name: &str, condition: impl Fn(&Value) -> bool) -> Value {
        wait(&format!("job {name}"), || {
            let (_, text) = self.run("alice", "sleep 1; hive job ls --json 2>/dev/null");
            let listed: Value = serde_json::from_str(&text).ok()?;
            let job = listed["jobs"]
                .as_array()?
                .iter()
                .find(|job| job["job"] == name)?;
            println!("{job}");
            condition(job).then(|| job.clone())
        })
    }

    /// Replaces the stored state of the job `SERVICE_JOB`.
    fn set_state(&self, job: &str, state: &Value) {
        self.stage.wait_until(
            0,
            &format!(
                "docker service update -d --label-add '{RUNNER_LABEL}={state}' hive-job-{job}"
            ),
        );
    }

    /// Sends SIGTERM to a command once a shared file has `count` lines, and returns its output.
    fn interrupt(&self, who: &str, command: &str, file: &str, count: usize) -> String {
        let (status, output) = self.run(who, &format!(
            "{command} & until [ $(cat ../../shared/{file} 2>/dev/null | wc -l) -ge {count} ]; do kill -0 $!; sleep 0.2; done
             kill $!; wait $!"
        ));
        assert_eq!(status, 143, "{output}");
        output
    }
}
