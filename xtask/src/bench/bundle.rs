//! `cargo xtask bench bundle`: time and peak memory of bundles, beside `tar` plus `sha256sum`.

use std::fs;
use std::path::Path;
use std::process::Command;

use serde_json::{Value, json};

use super::site::Site;
use crate::step::{self, Result, program};
use crate::{build, debian};

/// Prints one table for each amount of image data. Every bundle also has the host's packages.
pub fn run() -> Result {
    debian::install(&[debian::TO_MEASURE_MEMORY])?;
    let hive = build::named_or(build::hive)?;
    let site = Site::make("bundle", hive)?;
    let dir = &site.folder;
    let shell = |script: &str| {
        let mut command = program("sh", &["-ec", script]);
        command.current_dir(dir);
        command
    };
    step::run(&mut shell("rm inventory/services.yml"))?;
    // Locks and downloads the packages outside the measurement.
    step::run(
        site.hive(&["bundle", "create", "site.bundle"])
            .current_dir(dir),
    )?;
    for megabytes in [200, 2000] {
        layout(&dir.join("layout"), megabytes)?;
        step::run(&mut shell("mkdir files; rm site.bundle; sync -f ."))?;
        let create = measure(
            dir,
            &site.hive(&["bundle", "create", "site.bundle", "--image", "bench=layout"]),
        )?;
        step::run(&mut shell("rm -r layout"))?;
        let import = measure(dir, &site.hive(&["bundle", "import", "site.bundle"]))?;
        step::run(&mut site.hive(&["bundle", "forget"]))?;
        let unpack = measure(
            dir,
            &shell("sha256sum site.bundle; tar -xf site.bundle -C files; sync -f ."),
        )?;
        let pack = measure(
            dir,
            &shell("tar -cf files.tar files; sha256sum files.tar; sync files.tar"),
        )?;
        step::run(&mut shell("rm -r files files.tar"))?;
        let bytes = fs::metadata(dir.join("site.bundle"))
            .map_err(|e| e.to_string())?
            .len();
        println!(
            "\n{megabytes} MB of images, {} MB with packages",
            bytes / 1_000_000
        );
        for (name, [wall, cpu, memory], baseline) in
            [("create", create, pack), ("import", import, unpack)]
        {
            println!(
                "{name}: {wall:.1} s, CPU {cpu:.1} s, {memory:.0} MB (target 200); tar and sha256sum: {:.1} s, CPU {:.1} s; ratio {:.2} (target 1.5)",
                baseline[0],
                baseline[1],
                wall / baseline[0]
            );
        }
    }
    step::run(&mut shell("rm site.bundle"))
}

/// Wall seconds, CPU seconds and peak resident megabytes, from GNU time.
fn measure(dir: &Path, command: &Command) -> Result<[f64; 3]> {
    let mut timed = program("time", &["-f", "%e %U %S %M", "-o", "usage"]);
    timed
        .arg(command.get_program())
        .args(command.get_args())
        .current_dir(dir);
    timed.envs(
        command
            .get_envs()
            .filter_map(|(name, value)| Some((name, value?))),
    );
    step::read(&mut timed)?;
    let text = fs::read_to_string(dir.join("usage")).map_err(|e| e.to_string())?;
    let numbers: Vec<f64> = text.split_whitespace().flat_map(str::parse).collect();
    match numbers[..] {
        [wall, user, system, kib] => Ok([wall, user + system, kib * 1024.0 / 1e6]),
        _ => Err(format!("unexpected output of time: {text}")),
    }
}

/// Writes an OCI layout with one layer of random bytes. Bundles never decompress layers.
fn layout(dir: &Path, megabytes: u64) -> Result {
    let failed = |e: std::io::Error| format!("writing {}: {e}", dir.display());
    fs::create_dir_all(dir.join("blobs/sha256")).map_err(failed)?;
    let blob = |kind: &str, mut producer: Command| -> Result<Value> {
        let path = dir.join("blob");
        step::run(producer.stdout(fs::File::create(&path).map_err(failed)?))?;
        let size = fs::metadata(&path).map_err(failed)?.len();
        let hex = step::read(program("sha256sum", &[]).arg(&path))?[..64].to_owned();
        fs::rename(path, dir.join("blobs/sha256").join(&hex)).map_err(failed)?;
        Ok(
            json!({"mediaType": format!("application/vnd.oci.image.{kind}"), "digest": format!("sha256:{hex}"), "size": size}),
        )
    };
    let document = |kind, value: Value| blob(kind, program("echo", &[&value.to_string()]));
    let layer = blob(
        "layer.v1.tar+gzip",
        program("head", &["-c", &format!("{megabytes}MB"), "/dev/urandom"]),
    )?;
    let config = document(
        "config.v1+json",
        json!({"os": "linux", "architecture": "amd64"}),
    )?;
    let manifest = document(
        "manifest.v1+json",
        json!({"schemaVersion": 2, "config": config, "layers": [layer]}),
    )?;
    let index = json!({"schemaVersion": 2, "manifests": [manifest]});
    fs::write(dir.join("index.json"), index.to_string()).map_err(failed)
}
