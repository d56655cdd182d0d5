//! Chores of developers: `cargo xtask`. What CI runs is `check`; what the README names first is `demo`.

#[allow(dead_code, reason = "only some of the names are needed here")]
#[path = "../../crates/shared/inventory/src/architecture.rs"]
mod architecture;
mod arrows;
mod bench;
mod book;
mod build;
mod cases;
mod changed;
mod check;
mod cycles;
mod debian;
mod demo;
mod dist;
mod docs;
mod emulator;
mod engine;
mod layers;
#[path = "../../builder/node_build.rs"]
mod node_build;
mod outcome;
mod programs;
mod results;
mod slow_motion;
mod step;
mod suites;
mod test;

use std::process::ExitCode;

use architecture::Architecture;
use cases::Resume;

const USAGE: &str = "\
cargo xtask demo            install what is missing, build, bake the sample site and boot its three hosts
cargo xtask test            run the tests that need no VM, then one bake and one VM boot
cargo xtask check           what has to be clean before a push: format, lints, licences, tests, docs, arrows
cargo xtask check --no-tests  the same without unit tests, which `test` runs too
cargo xtask check --no-build  the same without unit tests and clippy
cargo xtask build           target/release/hive, with the programs of the node inside
cargo xtask dist [amd64|arm64]  build a Debian package, a tarball and a container image in target/dist
cargo xtask e2e             list the suites of slow tests
cargo xtask e2e SUITE [FILTER]  run a suite, or its tests whose names contain FILTER
cargo xtask e2e --all [COMMIT]  run all cases except soak that have not passed with this code, or since COMMIT
cargo xtask e2e --changed [--list] [COMMIT]  run or list the suites that cover the changes since COMMIT or the upstream branch
cargo xtask soak [FILTER]   run long simulations, repeated reboots and power cuts
cargo xtask docs            write the command reference, and build the manual in target/book
cargo xtask docs --no-build  only build the manual, without compiling the CLI
cargo xtask bench backup    volumes of 2 and 20 GB beside plain restic; backup_scripts beside docker exec tar
cargo xtask bench bake      how long bakes take, beside mmdebstrap
cargo xtask bench boot      power-on to Docker ready, beside stock Debian
cargo xtask bench bundle    time and memory of air-gap bundles, beside tar and sha256sum
cargo xtask bench cross     an arm64 bake on an amd64 machine, beside a native one
cargo xtask bench failover  PostgreSQL outage after a power failure (beside the CLI in HIVE_BASELINE) and on a sick host
cargo xtask bench failover native  the same in namespaces without DRBD, beside 0.5.0 and plain Swarm
cargo xtask bench import    importing 2 GB and 20 GB (or HIVE_GIGABYTES) into a volume, beside rsync over ssh
cargo xtask bench join      power-on to one swarm of three managers, beside a script over ssh
cargo xtask bench deploy    image pulls, a one-file edit and fifty unchanged services, beside plain Docker
cargo xtask bench deploy native  releases in namespaces, beside plain Docker; each command on a small and a large site
cargo xtask bench plan      planning time for 50 to 2,000 services, with and without templates
cargo xtask bench proxy     requests per second through the HTTPS proxy, beside the same Caddy set up by hand
cargo xtask bench publish   uploading an image to the cloud emulators, beside a sequential upload
cargo xtask bench scale [hosts|volumes]  20 hosts in namespaces; 50 volumes and 100 services on three VMs
cargo xtask bench upgrade   bytes sent for one added package, beside the full image
cargo xtask bench vip       how long a virtual IP is not answered for after failures, beside keepalived
cargo xtask bench volumes   writing through a mirrored volume, beside plain DRBD and a disk without a mirror
";

fn main() -> ExitCode {
    let args: Vec<String> = std::env::args().skip(1).collect();
    let words: Vec<&str> = args.iter().map(String::as_str).collect();
    let result = match words.as_slice() {
        ["demo"] => demo::run(),
        ["test"] => test::run(),
        ["check"] => check::run(true),
        ["check", "--no-tests"] => check::run(false),
        ["check", "--no-build"] => check::without_build().finish(),
        ["build"] => build::run().map(drop),
        ["dist"] => dist::build(Architecture::NATIVE),
        ["dist", "amd64"] => dist::build(Architecture::Amd64),
        ["dist", "arm64"] => dist::build(Architecture::Arm64),
        ["e2e"] => {
            print!("{}", suites::list());
            Ok(())
        }
        ["e2e", "--all", since @ ..] if since.len() < 2 => test::all(since.first().copied()),
        ["e2e", "--changed", "--list", base @ ..] if base.len() < 2 => {
            changed::run(base.first().copied(), true)
        }
        ["e2e", "--changed", base @ ..] if base.len() < 2 => {
            changed::run(base.first().copied(), false)
        }
        ["e2e", suite] | [suite @ "soak"] => test::e2e(suite, "", Resume::Never),
        ["e2e", suite, filter] | [suite @ "soak", filter] => {
            test::e2e(suite, filter, Resume::Never)
        }
        ["docs"] => docs::run().and_then(|()| book::build()),
        ["docs", "--no-build"] => book::build(),
        ["bench", "backup"] => bench::backup::run(),
        ["bench", "bake"] => bench::bake::run(),
        ["bench", "boot"] => bench::boot::run(),
        ["bench", "bundle"] => bench::bundle::run(),
        ["bench", "cross"] => bench::cross::run(),
        ["bench", "failover"] => test::failover_benchmark(),
        ["bench", "deploy", "native"] => test::run_selections(&[suites::NATIVE_DEPLOYMENT], ""),
        ["bench", "failover", "native"] => test::native_failover_benchmark(),
        ["bench", "import"] => bench::import::run(),
        ["bench", "join"] => bench::join::run(),
        ["bench", "deploy"] => bench::deploy::run(),
        ["bench", "plan"] => bench::plan::run(),
        ["bench", "scale"] => test::run_selections(suites::SCALE, ""),
        ["bench", "scale", part @ ("hosts" | "volumes")] => {
            test::run_selections(suites::SCALE, part)
        }
        ["bench", "upgrade"] => bench::upgrade::run(),
        ["bench", "proxy"] => bench::proxy::run(),
        ["bench", "publish"] => bench::publish::run(),
        ["bench", "vip"] => bench::vip::run(),
        ["bench", "volumes"] => bench::volumes::run(),
        [] | ["help" | "--help" | "-h"] => {
            print!("{USAGE}");
            return ExitCode::SUCCESS;
        }
        _ => {
            eprint!("unknown: {}\n\n{USAGE}", words.join(" "));
            return ExitCode::from(2);
        }
    };
    match result {
        Ok(()) => ExitCode::SUCCESS,
        Err(error) => {
            eprintln!("\nerror: {error}");
            ExitCode::FAILURE
        }
    }
}
