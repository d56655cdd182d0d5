//! Hints for the keys of a Compose service that the inventory lacks.

/// What to write instead of `key`.
pub(super) fn replacement(key: &str) -> Option<&'static str> {
    Some(match key {
        "build" => "write `image: {build: DIRECTORY}`",
        "container_name" | "hostname" | "links" | "external_links" => {
            "remove it; other services use the service's name, or its `aliases` in `networks`"
        }
        "cpus" | "cpu_count" | "cpu_percent" | "cpu_period" | "cpu_quota" | "cpu_shares" => {
            "write a number of CPUs as `cpu_limit`"
        }
        "depends_on" => {
            "remove it, since services start together; a migration can wait with `needs` in `pre_deploy`"
        }
        "deploy" => {
            "move its keys up to the service; `restart_policy` becomes `restart_config`, \
             and `resources` becomes `cpu_limit`, `mem_limit` and `reservations`"
        }
        "env_file" => "list the variables in `environment`",
        "expose" => "remove it; services on the same network reach all of each other's ports",
        "extends" => "share attributes with a YAML anchor and `<<: *NAME`",
        "extra_hosts" => "write `hosts: {NAME: ADDRESS}`",
        "mem_reservation" => "write `reservations: {memory: SIZE}`",
        "network_mode" => "use `networks`, or `ports` with `mode: host`",
        "privileged" => "list the required capabilities in `cap_add`",
        "profiles" => "select stages with `available_on`",
        "restart" => {
            "remove it, since tasks restart by default, or write `restart_config: {condition: none}`"
        }
        "scale" => "write `replicas`",
        "shm_size" => "add `{type: tmpfs, target: /dev/shm}` to `volumes`",
        "tmpfs" => "add `{type: tmpfs, target: PATH}` to `volumes`",
        "volumes_from" => "list the same volume in `volumes` of both services",
        "dns_opt" | "dns_search" | "group_add" | "oom_score_adj" | "stdin_open" | "stop_signal"
        | "tty" => "remove it, or deploy the service from a Compose file with `hive stack deploy`",
        "devices" | "ipc" | "memswap_limit" | "pid" | "platform" | "pull_policy" | "runtime"
        | "security_opt" | "userns_mode" => "remove it; hive does not support this Compose key",
        _ => return None,
    })
}
