//! The mirrored volumes of `hive build-volumes`: the plan, the records, and the wait for the hosts.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use anyhow::anyhow;
use bollard::Docker;
use hive_deploy::actual::Actual;
use hive_records::Records;
use hive_storage::{accept, adopt, relocate};
use hive_volumes::inspection::Inspections;
use hive_volumes::plan::{self, Line, Plan, Request, There};
use hive_volumes::record::document::CONFIG_PREFIX;
use hive_volumes::relocation::Policy;
use hive_volumes::sets::pair::Placement;

use crate::error::{CommandError, Result, Usage};
use crate::invocation::args::Global;
use crate::output;
use crate::provisioning::machines;
use crate::site::phase_context::Context;
use crate::site::random;
use crate::storage::mirrored::admin::Admin;
use crate::storage::mirrored::progress::Goal;
use crate::storage::mirrored::reports::{Asker, Reports};
use crate::storage::mirrored::sets::{self, Sets};
use crate::storage::mirrored::{there, waiting, wanted, writing};
use crate::workloads::deployment::account::{Account, State};
use crate::workloads::deployment::connected::{Connected, told};
use crate::workloads::desired::Wanted;

/// The mirrored volumes of one run.
pub struct Mirrored {
    /// What is to be done.
    pub plan: Plan,
    /// Volumes with a record and without a definition, unless only some volumes were asked for.
    pub leftovers: Vec<String>,
    asker: Asker,
    ask: Ask,
    records: Records,
}

/// What does not change between two plans.
struct Ask {
    wanted: Vec<plan::Wanted>,
    site: plan::Site,
    /// Thin pools by volume group.
    pools: BTreeMap<String, String>,
    /// Docker's other volumes; the records in it are read anew each time.
    there: There,
    request: Request,
    /// Where the new replicas of each placement set may be.
    placements: Vec<Placement>,
    /// The hosts' disks, if the plan places replicas.
    inspections: Inspections,
}

/// The short names of the hosts of `--lost`, which may or may not be in the inventory.
fn short_names(lost: &[String]) -> BTreeSet<String> {
    let short = |name: &String| name.split('.').next().unwrap_or(name).to_owned();
    lost.iter().map(short).collect()
}

/// Accepts what is left of the selected volumes that are unusable without the `lost` hosts.
///
/// # Errors
/// The operator does not confirm, or a host refuses.
pub async fn accept_survivors(
    context: &Context<'_>,
    wanted: &Wanted,
    lost: &[String],
    yes: bool,
) -> Result<()> {
    let admin = Admin::connect(&context.private, context.stage).await?;
    let observation = admin.observe().await?;
    let is_selected = |name: &str| wanted.services.volumes.contains_key(name);
    let plan = accept::without(&observation, &short_names(lost), is_selected)?;
    if context.options.check {
        plan.summary.iter().for_each(|line| output::say(line));
        return Ok(());
    }
    Admin::confirm(context.global, &plan, context.stage.name.name(), yes).await?;
    admin.apply(&plan.operations).await?;
    admin
        .wait(&plan.goals, Duration::from_secs(waiting::PATIENCE))
        .await
}

/// Stores the placement policy for the hosts.
pub async fn store_policy(connected: &mut Connected<'_>, policy: &Policy) -> Result<()> {
    let store = |docker: Docker| async move { hive_records::store_policy(&docker, policy).await };
    let stored = connected
        .swarm
        .ask("storing the policy of mirrored volumes", store);
    stored.await.map_err(told)
}

impl Mirrored {
    /// Plans what the files want; `lost` names hosts whose disks are gone for good.
    pub async fn plan(
        context: &Context<'_>,
        connected: &mut Connected<'_>,
        actual: &Actual,
        wanted: &Wanted,
        lost: &[String],
    ) -> Result<Self> {
        let declared = sets::services(&wanted.services, &wanted.desired);
        let sets = Sets::read(connected, &declared).await?;
        let all = wanted::volumes(&wanted.services);
        Self::plan_sets(context, connected, actual, wanted, lost, (&sets, &all)).await
    }

    /// The same with known sets, and all volumes of the inventory, of which `wanted` may have only some.
    pub(crate) async fn plan_sets(
        context: &Context<'_>,
        connected: &mut Connected<'_>,
        actual: &Actual,
        wanted: &Wanted,
        lost: &[String],
        (sets, all): (&Sets, &[plan::Wanted]),
    ) -> Result<Self> {
        let (stage, volumes) = (context.stage, wanted::volumes(&wanted.services));
        let site = wanted::site(
            stage,
            machines::are_here(&context.private, stage),
            &Reports::new(),
        );
        // A plan comes before the hosts that it adds have joined.
        let mut nodes = sets.cluster.nodes.clone();
        let added = sets::nodes(stage).into_iter();
        nodes.extend(added.filter(|node| sets.cluster.node(&node.host).is_none()));
        let placement = |set| sets::placement(set, &nodes, stage, &site, all);
        let placements = sets.all.iter().map(placement).collect();
        let request = Request {
            lost: short_names(lost),
            ..Request::default()
        };
        Self::of(context, connected, actual, volumes, placements, request).await
    }

    /// Plans a volume that is not in the inventory.
    pub(crate) async fn scratch(
        context: &Context<'_>,
        connected: &mut Connected<'_>,
        actual: &Actual,
        volume: plan::Wanted,
    ) -> Result<Self> {
        Self::of(
            context,
            connected,
            actual,
            vec![volume],
            Vec::new(),
            Request::default(),
        )
        .await
    }

    /// Plans a volume with one replica on `host`, whatever Docker has under its name.
    pub(crate) async fn single(
        context: &Context<'_>,
        connected: &mut Connected<'_>,
        volume: plan::Wanted,
        host: &str,
    ) -> Result<Self> {
        let hosts = context
            .stage
            .hosts()
            .iter()
            .map(|host| host.short_name().to_owned());
        let request = Request {
            lost: hosts.filter(|other| other != host).collect(),
            ..Request::default()
        };
        Self::of(
            context,
            connected,
            &Actual::default(),
            vec![volume],
            Vec::new(),
            request,
        )
        .await
    }

    /// The volumes with a new replica that is resyncing, and its host.
    pub(crate) fn resyncing(&self) -> impl Iterator<Item = (&String, &str)> {
        self.records.volumes.iter().filter_map(|(name, record)| {
            let host = relocate::new_replica(record)?;
            let told = self.ask.there.told.get(name)?;
            let is_resyncing = self.ask.there.others.contains_key(host)
                && !told.whole.is_empty()
                && told.alone.is_empty();
            is_resyncing.then_some((name, host))
        })
    }

    /// Plans the removal of these, which may have no definition any more.
    pub async fn removal(
        context: &Context<'_>,
        connected: &mut Connected<'_>,
        actual: &Actual,
        volumes: Vec<plan::Wanted>,
        lost: &[String],
    ) -> Result<Self> {
        let request = Request {
            remove: true,
            lost: short_names(lost),
            ..Request::default()
        };
        Self::of(context, connected, actual, volumes, Vec::new(), request).await
    }

    async fn of(
        context: &Context<'_>,
        connected: &mut Connected<'_>,
        actual: &Actual,
        volumes: Vec<plan::Wanted>,
        placements: Vec<Placement>,
        request: Request,
    ) -> Result<Self> {
        let asker = Asker::of(&context.private, context.stage)?;
        let any = actual
            .configs
            .keys()
            .any(|name| name.starts_with(CONFIG_PREFIX));
        let (records, reports) = match (volumes.is_empty(), any) {
            (true, false) => (Records::default(), Reports::new()),
            (true, true) => (there::records(&mut connected.swarm).await?, Reports::new()),
            (false, _) => {
                let records = there::records(&mut connected.swarm);
                let (records, reports) = tokio::join!(records, asker.ask());
                (records?, reports)
            }
        };
        let mut there = there::there(Records::default(), actual);
        there.told = there::by_reports(&reports);
        if request.remove {
            let names = volumes.iter().map(|volume| &volume.name);
            for name in names.filter(|name| records.volumes.contains_key(*name)) {
                let users = there::users(connected, actual, name).await?;
                there.users.insert(name.clone(), users);
            }
        }
        let here = machines::are_here(&context.private, context.stage);
        let is_known = |host: &&String| {
            let mut records = records.volumes.values();
            context.stage.host(host).is_some() || records.any(|r| r.state.hosts.contains_key(*host))
        };
        if let Some(host) = request.lost.iter().find(|host| !is_known(host)) {
            return Err(Usage(format!(
                "`{host}` is neither in the inventory nor a member of a volume"
            ))
            .into());
        }
        let mut site = wanted::site(context.stage, here, &reports);
        site.hosts.retain(|host, _| !request.lost.contains(host));
        let mut ask = Ask {
            site,
            placements,
            inspections: Inspections::new(),
            pools: wanted::pools(context.stage),
            wanted: volumes,
            there,
            request,
        };
        let mut plan = ask.plan(&records)?;
        if relocate::places_replicas(&plan) {
            ask.inspections = asker.inspect().await;
            plan = ask.plan(&records)?;
            relocate::check_first_peers(&plan, &ask.inspections)?;
        }
        let whole = context.options.limit.is_empty();
        let defined: BTreeSet<&str> = ask.wanted.iter().map(|v| v.name.as_str()).collect();
        let leftovers = records.volumes.keys();
        let leftovers = leftovers.filter(|name| whole && !defined.contains(name.as_str()));
        Ok(Self {
            leftovers: leftovers.cloned().collect(),
            plan,
            asker,
            ask,
            records,
        })
    }

    /// Writes the records. Where somebody else was faster, the plan is made once more.
    ///
    /// # Errors
    /// No manager answers, somebody else was faster again, or what is there now does not allow it.
    pub async fn write(
        &mut self,
        global: &Global,
        connected: &mut Connected<'_>,
        account: &Account,
    ) -> Result<()> {
        let all = self.plan.lines.iter().filter(writing::writes).count();
        if all == 0 {
            return Ok(());
        }
        account.is(State::CarryingOut {
            done: 0,
            all,
            now: None,
        });
        let swarm = &mut connected.swarm;
        let overtaken = writing::write(global, swarm, &self.plan, account).await?;
        if overtaken.is_empty() {
            return Ok(());
        }
        output::say(&format!(
            "  changed concurrently, replanned: {}",
            overtaken.join(", ")
        ));
        // What was written before counts from what was written, not from what is there by now.
        let written = std::mem::replace(&mut self.plan, Plan { lines: Vec::new() });
        self.records = there::records(swarm).await?;
        let mut again = self.ask.plan(&self.records)?;
        again
            .lines
            .retain(|line| overtaken.iter().any(|name| name == line.name.as_str()));
        let shown = written.to_string();
        if !again
            .to_string()
            .lines()
            .all(|line| shown.lines().any(|it| it == line))
        {
            let error = anyhow!(again.to_string().trim_end().to_owned()).context(
                "the records changed meanwhile, and now need changes that the plan did not show",
            );
            return Err(CommandError::from(error)
                .hint("the other records were written; run this again to see the new plan"));
        }
        let still = writing::write(global, swarm, &again, account).await?;
        if !still.is_empty() {
            let error = anyhow!(
                "another process is changing the records of these volumes: {}",
                still.join(", ")
            );
            return Err(CommandError::from(error).hint(
                "the other records were written; run this again when that process has finished",
            ));
        }
        let kept = written.lines.into_iter();
        let kept = kept.filter(|line| !overtaken.iter().any(|name| name == line.name.as_str()));
        again.lines.extend(kept);
        self.plan = again;
        Ok(())
    }

    /// Whether there is anything to wait for.
    pub fn is_awaited(&self) -> bool {
        !self.plan.lines.is_empty()
    }

    /// Waits until all hosts have done their parts.
    ///
    /// # Errors
    /// Those that have not in time, and what to do.
    pub async fn wait(
        &self,
        connected: &mut Connected<'_>,
        seconds: u64,
        account: &Account,
    ) -> Result<()> {
        let lines = self.plan.lines.iter();
        let goals = lines.filter_map(|line: &Line| Goal::of(line, &self.records));
        let mut goals: Vec<Goal> = goals.collect();
        for goal in &mut goals {
            goal.hosts
                .retain(|host| !self.ask.request.lost.contains(host));
        }
        if goals.is_empty() {
            return Ok(());
        }
        waiting::wait(&mut connected.swarm, &self.asker, goals, seconds, account).await
    }
}

impl Ask {
    fn plan(&self, records: &Records) -> Result<Plan> {
        let birthmarks = self.wanted.iter().map(|_| random::birthmark());
        let mut birthmarks = birthmarks.collect::<anyhow::Result<Vec<String>>>()?;
        let records = records.volumes.values().cloned();
        let there = There {
            records: records
                .map(|record| (record.identity.name.clone(), record))
                .collect::<BTreeMap<_, _>>(),
            ..self.there.clone()
        };
        let next = || birthmarks.pop().unwrap_or_default();
        let mut plan = plan::plan_sets(
            &self.wanted,
            &self.placements,
            &self.site,
            &there,
            &self.request,
            next,
        )
        .map_err(|refused| {
            let what = match self.request.remove {
                true => "volumes are in use; nothing was removed",
                false => "cannot create these mirrored volumes; nothing was changed",
            };
            CommandError::from(anyhow!(refused.to_string()).context(what))
        })?;
        relocate::add_generations(&mut plan, &self.inspections);
        let on_disks = adopt::on_disks(&self.inspections);
        for line in &mut plan.lines {
            if let plan::Action::Create(_) = line.action
                && let Some([found, ..]) = on_disks.get(line.name.as_str()).map(Vec::as_slice)
            {
                let (name, host) = (&line.name, found.host);
                let error = anyhow!(
                    "volume {name} has no record in the swarm, but {host} has a replica of it; nothing was changed"
                );
                return Err(CommandError::from(error)
                    .hint("`hive volumes adopt` keeps its data; `hive doctor volumes` shows how to discard it"));
            }
            if let plan::Action::Create(record) = &mut line.action
                && let Some(pool) = self.pools.get(&record.0.group)
            {
                if pool == line.name.as_str() {
                    return Err(anyhow!(
                        "volume {pool} has the name of its thin pool; rename the volume"
                    )
                    .into());
                }
                record.0.pool.clone_from(pool);
            }
        }
        Ok(plan)
    }
}

#[cfg(test)]
mod tests {
    use hive_inventory::options::VolumeGroup;

    use super::*;

    #[test]
    fn a_volume_is_created_in_the_pool_of_its_group() {
        let mut stage = crate::test_stages::stage(
            "plugin: hive_inventory\nname: example\nstages:\n  private: {provider: qemu, cidr: 192.0.2.0/24, mirrored_disk_size: 8}\n",
        );
        let groups = [("slow", "hdd"), ("fast", "ssd")].map(|(name, pool)| VolumeGroup {
            name: name.into(),
            pool: pool.into(),
            devices: Vec::new(),
        });
        stage.options.volume_groups = stage
            .hosts()
            .iter()
            .map(|host| (host.short_name().into(), groups.to_vec()))
            .collect();
        for (group, expected) in [(None, "slow/hdd"), (Some("fast".into()), "fast/ssd")] {
            let volume = plan::Wanted {
                name: "db".into(),
                declared: String::new(),
                size: 1 << 30,
                file_system: "xfs".into(),
                id: 1,
                diskless: BTreeSet::new(),
                group,
            };
            let ask = Ask {
                wanted: vec![volume],
                site: wanted::site(&stage, true, &BTreeMap::new()),
                pools: wanted::pools(&stage),
                there: There::default(),
                request: Request::default(),
                placements: Vec::new(),
                inspections: Inspections::new(),
            };
            let plan::Action::Create(record) = ask
                .plan(&Records::default())
                .unwrap()
                .lines
                .remove(0)
                .action
            else {
                panic!("the volume is not created")
            };
            assert_eq!(format!("{}/{}", record.0.group, record.0.pool), expected);
        }
    }
}
