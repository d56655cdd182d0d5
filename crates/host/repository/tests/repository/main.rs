//! Backups, logs and monitoring with real Docker engines, rsyslog, PostgreSQL, Zabbix and PowerDNS.

#![allow(clippy::unwrap_used)]

mod alerts;
mod backups;
mod choices;
mod cli;
mod damage;
mod delivery;
mod dumps;
mod extract;
mod gslb;
mod history;
mod imports;
mod logs;
mod lone_host;
mod metrics;
mod mock_lvm;
mod mock_volumes;
mod offsite;
mod rebuild;
mod restic;
mod restores;
mod rollbacks;
mod site;
mod space;
mod stage;
mod task_tools;
mod trust;
mod volumes;
mod zabbix;

/// These checks share a stage, because starting one takes longer than most of them.
#[test]
fn a_separate_repository_host_serves_its_stage() {
    if !stage::available(&[]) {
        return;
    }
    let stage = stage::Stage::start();
    stage.service("app", "--replicas 2 -e 'SLOT={{.Task.Slot}}' --mount type=tmpfs,dst=/data,tmpfs-size=4m box sleep 1d");
    task_tools::reach_the_chosen_task(&stage);
    backups::directories_and_files_are_restored(&stage);
    backups::failures_keep_the_last_good_backup(&stage);
    backups::failed_restores_leave_the_data(&stage);
    backups::a_shared_name_keeps_earlier_files(&stage);
    logs::are_sorted_into_files_and_raise_alerts(&stage);
    logs::are_relayed_after_an_outage(&stage);
}
