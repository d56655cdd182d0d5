//! Compares volumes, networks, services and backup settings.

use std::collections::BTreeSet;

use hive_access::failed_releases;
use hive_deploy::actual::Actual;
use hive_deploy::convergence::Goal;
use hive_deploy::desired::VolumeSource;
use hive_deploy::plan::{self, Images, Request};
use hive_site::service::https;
use hive_snapshots::checkpoints::WAIVE;
use hive_storage::relocate::Convergence;
use hive_volumes::sets::moves::Step;

use super::{Action, Change, Kind, Options, Plan};
use crate::error::{Result, Usage};
use crate::site::pending::Pending;
use crate::site::phase_context::Context;
use crate::storage::mirrored::build::Mirrored;
use crate::storage::mirrored::sets::{self, Inventory, Sets};
use crate::storage::volumes::nfs;
use crate::swarm::cluster::tasks::Running;
use crate::swarm::cluster::{Cluster, session};
use crate::workflow::phase_inputs::BUNDLE;
use crate::workloads::deployment::connected::Connected;
use crate::workloads::deployment::first_mount;
use crate::workloads::deployment::local_data::LocalData;
use crate::workloads::deployment::missing::{self, Needs};
use crate::workloads::deployment::safeguards::Obstacles;
use crate::workloads::deployment::{missing_images, passwords, waiting};
use crate::workloads::desired::{self, Purpose, Wanted};
use crate::workloads::https::{Proxy, action};
use crate::workloads::jobs::follow::call;
use crate::workloads::pins::{self, Selection};
use crate::workloads::stack::conflicts;
use crate::workloads::{checkpoints, jobs};
use crate::{repository, site_status};

/// Compares the site with the running swarm.
pub fn compare(plan: &mut Plan, context: &Context<'_>, options: Options) -> Result<()> {
    let mut wanted = desired::of(context, Purpose::Look)?;
    nfs::resolve(context, &mut wanted)?;
    let work = async {
        let cluster = Cluster::connect(&context.private, context.stage).await?;
        let mut connected =
            Connected::to_all(&cluster, "its images and volumes are not compared").await;
        crate::workloads::release::keep_tags(
            context,
            &mut connected.swarm,
            &mut wanted.desired.services,
        )
        .await?;
        let has_volumes = !wanted.services.volumes.is_empty() || !wanted.desired.volumes.is_empty();
        let actual = connected.actual(has_volumes).await?;
        wanted.unstored.refuse_replacement(context, &actual)?;
        let running = pins::running(&actual);
        let selection = Selection::read(context, &mut connected, &mut wanted, running).await?;
        let rebuilt = selection.sharing(&plan.rebuilt());
        let mut images = selection.preview(&mut wanted.desired.services, &rebuilt);
        plan.facts.unrecorded.extend(selection.unrecorded());
        let Wanted {
            desired, services, ..
        } = &mut wanted;
        let swarm = (&cluster, &mut connected);
        let mut obstacles = Obstacles::find(
            swarm,
            context.stage,
            desired,
            services,
            &actual,
            &mut images,
        )
        .await?;
        obstacles.postpone(&rebuilt);
        let state = State {
            actual: &actual,
            images: &images,
            selection: &selection,
            obstacles: &obstacles,
        };
        add_steps(plan, &wanted, state, &Request::volumes(), options)?;
        if has_volumes && plan.facts.approval.adds_hosts {
            let note = "volumes are extended to the hosts that are added or started";
            plan.notes.push(note.into());
        }
        add_unavailable_shares(plan, &wanted, &actual);
        let inventory = Inventory::of(&wanted);
        let sets = Sets::read(&mut connected, &inventory.services).await?;
        let known = (&sets, &inventory.volumes[..]);
        let mirrored =
            Mirrored::plan_sets(context, &mut connected, &actual, &wanted, &[], known).await?;
        add_mirrored(plan, &mirrored.plan, &mirrored.leftovers);
        for (name, host) in mirrored.resyncing() {
            let detail = format!("mirrored: the new replica on {host} is resyncing");
            plan.changes
                .push(Change::new(Action::Wait, Kind::Volume, name).with([detail]));
        }
        if !inventory.volumes.is_empty() {
            let misplaced = sets.misplaced(|name| wanted.services.volumes.contains_key(name));
            add_moves(plan, &sets::preview(context, &misplaced).await?);
            if inventory.policy(context, &sets) != sets.cluster.policy {
                let detail = "`replace_after`, `verify`, `resync_min_rate`, `diskless`, the zones or the shared volumes have changed";
                match plan.has(&[Kind::Volume]) {
                    true => plan
                        .notes
                        .push("the placement policy of mirrored volumes is updated too".into()),
                    false => plan.changes.push(
                        Change::new(Action::Update, Kind::Volume, "(placement policy)")
                            .with([detail]),
                    ),
                }
            }
        }
        let services = add_services(plan, context, &mut wanted, state, options)?;
        if let Err(error) = passwords::refuse_unapplied(&services, &actual) {
            let text = error.text();
            let lines = text.trim_start_matches("error: ").lines().map(str::trim);
            (plan.changes)
                .push(Change::new(Action::Blocked, Kind::Service, "(password)").with(lines));
        }
        let planned = (&services, &wanted.desired, &actual, &images);
        plan.facts.reverts = selection.reverts(&cluster, planned, &rebuilt).await?;
        let repeats = checkpoints::repeats(&cluster, &services, &actual, &rebuilt).await?;
        plan.facts.reverts.extend(repeats);
        let rebuilt = &rebuilt | &selection.sharing(&Pending::load(&context.private)?.deploy);
        let updates = checkpoints::updates(context, &services, &actual, &rebuilt)?;
        match checkpoints::preview(context, &cluster, updates, options.snapshot).await {
            Ok(lines) => plan.notes.extend(lines),
            Err(error) => plan.changes.push(
                Change::new(Action::Blocked, Kind::Volume, "(snapshot)")
                    .with([error.last_cause(), format!("fix: {WAIVE}")]),
            ),
        }
        for change in plan
            .changes
            .iter_mut()
            .filter(|it| it.kind == Kind::Service && it.action != Action::Initialize)
        {
            let revert = plan.facts.reverts.get(&change.name);
            change
                .details
                .extend(revert.map(|text| format!("! {text}")));
        }
        let touched = services.touched_services();
        if action(&services, https::SERVICE) == Some(&plan::Action::Unchanged)
            && !touched.iter().any(|name| name == https::ISSUER)
        {
            add_routes(plan, &Proxy::find(&mut connected, &services).await?).await;
        }

        let mut awaited = waiting::awaited(&services, &actual);
        awaited.retain(|(name, _)| {
            !plan.changes.iter().any(|change| {
                (change.kind, &change.name) == (Kind::Service, name)
                    && change.action != Action::Initialize
            })
        });
        if !awaited.is_empty() {
            let problems =
                site_status::services::problems(&Running::read(&*cluster.manager().await).await?);
            for (name, goal) in awaited {
                let detail = match problems.iter().find(|problem| problem.service == name) {
                    Some(problem) => problem.to_string(),
                    None if goal == Goal::Return => continue,
                    None => "an update is in progress".to_owned(),
                };
                // Pulling a tag could change the image.
                if selection.has_digest(&name) {
                    plan.facts.pull.insert(name.clone());
                }
                plan.changes
                    .push(Change::new(Action::Wait, Kind::Service, name).with([detail]));
            }
        }
        for name in call(&cluster, failed_releases::list).await? {
            let is_planned = |it: &Change| (it.kind, &it.name) == (Kind::Service, &name);
            if wanted.services.services.contains_key(&name) && !plan.changes.iter().any(is_planned)
            {
                plan.notes.push(format!(
                    "the failed release of {name} is withdrawn, since the site defines what runs"
                ));
                plan.facts.withdrawn.push(name);
            }
        }
        for missing in missing_images::find(&mut connected).await? {
            let is_removed = |change: &Change| {
                (change.action, change.kind, &change.name)
                    == (Action::Remove, Kind::Service, &missing.service)
            };
            if !plan.facts.pull.contains(&missing.service) && !plan.changes.iter().any(is_removed) {
                plan.changes.push(Change {
                    host: Some(missing.host),
                    ..Change::new(Action::Pull, Kind::ServiceImage, missing.service)
                });
            }
        }
        plan.facts.swarm_compared = true;
        Ok(())
    };
    session::run_part(work, || "interrupted; nothing was changed".into())
}

/// Lists what a swarm that does not exist yet will get.
pub fn compare_with_empty(plan: &mut Plan, context: &Context<'_>, options: Options) -> Result<()> {
    let mut wanted = desired::of(context, Purpose::Look)?;
    for name in wanted.services.volumes.keys() {
        plan.changes
            .push(Change::new(Action::Create, Kind::Volume, name));
        plan.facts.approval.new_volumes.insert(name.clone());
    }
    let names = wanted
        .desired
        .volumes
        .iter()
        .map(|volume| volume.name.clone());
    plan.facts.approval.new_volumes.extend(names);
    let data = LocalData::new(context.stage, &wanted.desired, &wanted.services, []);
    let selection = Selection::for_new_swarm(context, &mut wanted)?;
    let state = State {
        actual: &Actual::default(),
        images: &selection.preview(&mut wanted.desired.services, &BTreeSet::new()),
        selection: &selection,
        obstacles: &Obstacles::of_definitions(&data),
    };
    add_services(plan, context, &mut wanted, state, options).map(drop)
}

/// What the site is compared with.
#[derive(Clone, Copy)]
struct State<'a> {
    actual: &'a Actual,
    images: &'a Images,
    selection: &'a Selection,
    obstacles: &'a Obstacles,
}

/// Adds the steps of the requested kinds, and returns them.
fn add_steps(
    plan: &mut Plan,
    wanted: &Wanted,
    State {
        actual,
        images,
        selection,
        obstacles,
    }: State<'_>,
    request: &Request,
    options: Options,
) -> Result<plan::Plan> {
    let mut steps = plan::plan(&wanted.desired, actual, images, request)
        .map_err(|error| Usage(error.to_string()))?;
    conflicts::mark_fixed_names(&mut steps, &wanted.desired, actual);
    obstacles.block(&mut steps);
    let first_mounts =
        first_mount::of(&steps, actual, &wanted.desired, &first_mount::Owners::new());
    plan.notes
        .extend(first_mounts.iter().filter_map(|first| first.note()));
    let is_about_services = request.kinds.contains(&plan::Kind::Service);
    // A request for services also covers the networks and volumes that they lack, which are listed already.
    let is_listed =
        |kind| is_about_services && matches!(kind, plan::Kind::Network | plan::Kind::Volume);
    steps.steps.retain(|step| !is_listed(step.kind));
    plan.facts.approval.add(&steps);
    let mut shown = options.reveal.plan(&steps);
    selection.describe(&mut shown);
    (plan.changes).extend(shown.steps.iter().filter_map(Change::of_step));
    plan.notes
        .extend(jobs::deployment::notes(&steps, &wanted.services)?);
    for left in steps.leftovers.iter().filter(|left| !is_listed(left.kind)) {
        let remedy = match left.kind {
            plan::Kind::Network => format!("; `hive docker network rm {}` removes it", left.name),
            _ => "; --prune removes it".to_owned(),
        };
        plan.notes.push(format!(
            "{} {} is no longer in the inventory and is kept{remedy}",
            left.kind, left.name
        ));
    }
    Ok(steps)
}

/// Finds the routes that an interrupted deployment did not load, and the certificates to request again.
async fn add_routes(plan: &mut Plan, proxy: &Proxy) {
    let changes = match proxy.compare().await {
        Ok(pending) => {
            plan.notes.extend(pending.warnings);
            pending.changes
        }
        Err(error) => {
            let detail = format!("its routes were not compared: {}", error.last_cause());
            [(https::SERVICE, vec![detail])].into()
        }
    };
    for (service, details) in changes {
        plan.changes
            .push(Change::new(Action::Update, Kind::Service, service).with(details));
    }
}

fn add_unavailable_shares(plan: &mut Plan, wanted: &Wanted, actual: &Actual) {
    // Building the infrastructure may create the file server.
    let action = if plan.has(&[Kind::Machine]) {
        Action::Create
    } else {
        Action::Blocked
    };
    for volume in wanted
        .desired
        .volumes
        .iter()
        .filter(|volume| volume.source == VolumeSource::Elsewhere)
    {
        if let Some(cause) = missing::absent(&volume.name, &wanted.services, actual) {
            let fix = "it needs the cloud's file server, which `hive build-infra` creates, or `hive_nfs_server`";
            plan.changes
                .push(Change::new(action, Kind::Volume, &volume.name).with([cause.as_str(), fix]));
        }
    }
}

fn add_mirrored(plan: &mut Plan, mirrored: &hive_volumes::plan::Plan, leftovers: &[String]) {
    use hive_volumes::plan as volumes;
    plan.facts.approval.add_volumes(mirrored);
    for line in &mirrored.lines {
        let action = match line.action {
            volumes::Action::Unchanged => continue,
            volumes::Action::Create(_) => Action::Create,
            _ => Action::Update,
        };
        let text = volumes::Plan {
            lines: vec![line.clone()],
        }
        .to_string();
        let detail = text
            .trim_end()
            .split_once(": ")
            .map(|(_, detail)| format!("mirrored: {detail}"));
        plan.changes
            .push(Change::new(action, Kind::Volume, line.name.as_str()).with(detail));
    }
    let kept = |name| {
        format!(
            "volume {name} is no longer in the inventory and is kept; `hive build-volumes -D -l {name}` deletes it"
        )
    };
    plan.notes.extend(leftovers.iter().map(kept));
}

fn add_moves(plan: &mut Plan, moves: &Convergence) {
    plan.facts.approval.has_blocked_moves = !moves.blocked.is_empty();
    for Step { volume, from, to } in &moves.steps {
        plan.facts.approval.moved_volumes.insert(volume.clone());
        let detail =
            format!("mirrored: the replica on {from} moves to {to}, the pair of its placement set");
        plan.changes
            .push(Change::new(Action::Update, Kind::Volume, volume).with([detail]));
    }
    if !moves.blocked.is_empty() {
        plan.changes
            .push(Change::new(Action::Wait, Kind::Volume, "(placement)").with(&moves.blocked));
    }
}

/// Names the services whose image is known only after a build or a pull, and allows them to get it.
fn add_conditional(plan: &mut Plan, selection: &Selection, rebuilt: &BTreeSet<String>) {
    let unresolved = &mut plan.facts.approval.unresolved;
    unresolved.extend(selection.unresolved().chain(rebuilt).cloned());
    for build in (plan.changes.iter_mut()).filter(|it| it.kind == Kind::ContainerImage) {
        let services = match build.name == BUNDLE {
            true => selection.imported(),
            false => selection.sharing([&build.name]),
        };
        let others = services.iter().filter(|name| **name != build.name);
        let others = Vec::from_iter(others.map(String::as_str)).join(", ");
        (build.details).extend((!others.is_empty()).then(|| format!("used by: {others}")));
        unresolved.extend(services);
    }
}

/// Adds networks, backup settings and services, and returns the steps of the services.
fn add_services(
    plan: &mut Plan,
    context: &Context<'_>,
    wanted: &mut Wanted,
    state: State<'_>,
    options: Options,
) -> Result<plan::Plan> {
    let labels = wanted
        .services
        .services
        .values()
        .map(|service| &service.labels);
    let routes = labels.filter_map(|labels| labels.get(https::DOMAIN_LABEL));
    (plan.facts.routes).extend(
        routes
            .flat_map(|routes| routes.split(' '))
            .map(str::to_owned),
    );
    add_steps(plan, wanted, state, &Request::networks(), options)?;
    let settings = repository::config::of(context, &wanted.services)?;
    let backup = repository::config::differences(context, &settings)?;
    if !backup.is_empty() {
        plan.changes.push(
            Change::new(
                Action::Update,
                Kind::BackupSettings,
                context.stage.name.name(),
            )
            .with(repository::policy::detailed(backup, &settings))
            .with(repository::endings::of_change(
                context,
                &settings,
                &wanted.services,
            )),
        );
    }
    let needs = Needs::of(&Vec::from_iter(&wanted.desired.services));
    let mut request = needs.narrow(&mut wanted.desired, state.actual, Request::services());
    request.prune = options.prune;
    let steps = add_steps(plan, wanted, state, &request, options)?;

    let pending = Pending::load(&context.private)?;
    let rebuilt = state.selection.sharing(&pending.deploy);
    add_conditional(plan, state.selection, &rebuilt);
    for step in steps
        .steps
        .iter()
        .filter(|step| step.kind == plan::Kind::Service)
    {
        let (name, is_new) = (
            &step.name,
            matches!(
                step.action,
                plan::Action::Create { .. } | plan::Action::Recreate { .. }
            ),
        );
        let has_new_image = matches!(&step.action, plan::Action::Update { changes, .. } if changes.iter().any(|change| change.path == "image"));
        if is_new || has_new_image {
            plan.facts.pull.insert(name.clone());
        }
        if step.action == plan::Action::Unchanged && rebuilt.contains(name) {
            plan.changes.push(
                Change::new(Action::Update, Kind::Service, name).with(["its image was rebuilt"]),
            );
        }
        let roles = wanted
            .services
            .services
            .get(name)
            .map(|service| service.initialize_roles.join(", "));
        if let Some(roles) =
            roles.filter(|roles| !roles.is_empty() && (is_new || pending.initialize.contains(name)))
        {
            plan.changes.push(
                Change::new(Action::Initialize, Kind::Service, name)
                    .with([format!("roles: {roles}")]),
            );
        }
    }
    Ok(steps)
}
