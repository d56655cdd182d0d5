//! Times planning for generated sites, from inventory text to plan. Run it with `cargo xtask bench plan`.

use std::error::Error;
use std::fmt::Write;
use std::sync::Arc;
use std::time::Instant;

use hive_deploy::actual::{Actual, Found};
use hive_deploy::from_site::{self, Contents};
use hive_deploy::plan::{self, Images, Request};
use hive_site::service::HiveWide;
use hive_site::{InMemory, Injected, SourceFile, StageName};
use rustix::time::{ClockId, clock_gettime};

type Result<T> = std::result::Result<T, Box<dyn Error>>;

const HIVE: &str = "plugin: hive_inventory\nname: bench\nstages: {private: {provider: prepared, cidr: 192.0.2.0/24}}\n";
const TEMPLATE: &str = "{% for h in groups['hives'] %}{{ hostvars[h].hive_private_ip }},{% endfor %}{{ groups.services | length }}";

fn main() -> Result<()> {
    println!(
        "{:<24}{:>9}{:>9}{:>9}",
        "environment", "services", "wall s", "CPU s"
    );
    for (label, value) in [
        ("constant (baseline)", "192.0.2.4"),
        ("groups and hostvars", TEMPLATE),
    ] {
        let mut times = Vec::new();
        for count in [50, 500, 2000] {
            let files = site(count, value)?;
            let (wall, cpu) = (Instant::now(), cpu_seconds());
            plan_twice(&files, count)?;
            let (wall, cpu) = (wall.elapsed().as_secs_f64(), cpu_seconds() - cpu);
            println!("{label:<24}{count:>9}{wall:>9.2}{cpu:>9.2}");
            times.push(cpu);
        }
        println!(
            "CPU ratio of 2000 to 500 services: {:.1} (target: at most 6)",
            times[2] / times[1]
        );
    }
    Ok(())
}

fn cpu_seconds() -> f64 {
    let time = clock_gettime(ClockId::ProcessCPUTime);
    time.tv_sec as f64 + time.tv_nsec as f64 / 1e9
}

fn site(count: usize, value: &str) -> Result<[SourceFile; 2]> {
    let mut services = "plugin: hive_services\nservices:\n".to_owned();
    for index in 0..count {
        writeln!(
            services,
            "  s{index}: {{image: web, ports: [80], environment: {{PEERS: \"{value}\"}}}}"
        )?;
    }
    Ok(
        [("hive", HIVE.to_owned()), ("services", services)].map(|(name, text)| SourceFile {
            path: format!("inventory/{name}.yml"),
            text,
        }),
    )
}

/// Plans against an empty swarm, then against one that runs every service.
fn plan_twice(files: &[SourceFile], count: usize) -> Result<()> {
    let site = hive_site::parse(files)?.site;
    let stage = &site.stages[&StageName::Private];
    let evaluation = site.evaluate(stage.name, Arc::new(InMemory::new()), Injected::new());
    let reading = site
        .services(&evaluation, &HiveWide::of_stage(stage))
        .ok_or("no stage")??;
    let desired = from_site::desired(&reading.services, &Contents::default(), &[])?;
    let plan =
        |actual: &Actual| plan::plan(&desired, actual, &Images::default(), &Request::everything());
    let mut actual = Actual::default();
    assert_eq!(plan(&actual)?.touched_services().len(), count);
    for service in &desired.services {
        actual.services.insert(
            service.name.clone(),
            Found {
                spec: service.spec.clone(),
                ..Found::default()
            },
        );
    }
    assert_eq!(plan(&actual)?.counts()["unchanged"], count);
    Ok(())
}
