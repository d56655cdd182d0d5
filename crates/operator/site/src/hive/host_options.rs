//! Reads [`HostOptions`]. A stage overrides the top level of the definition key by key.

use std::time::Duration;

use hive_inventory::disk::{ARG_ROOT_BLOCKS, ARG_ROOT_HASH, ARG_ROOT_SALT};
use hive_inventory::options::{Failover, HostOptions, SecureBoot};
use hive_volumes::verify::Schedule;
use ipnet::{IpNet, Ipv4Net};

use super::firewall;
use crate::service::quantity;
use crate::yaml::fields::{self, Fields};
use crate::yaml::report::Report;

/// The kernel truncates its command line at 2048 bytes, and hive needs part of them.
const MAX_ARGUMENT_BYTES: usize = 1024;

pub(super) fn read(
    levels: [&Fields<'_>; 2],
    cidr: Option<Ipv4Net>,
    report: &mut Report<'_>,
) -> HostOptions {
    let mut options = HostOptions::default();
    options.firewall.private.extend(cidr.map(IpNet::V4));
    for level in levels {
        if let Some(image) = section(level, "image", report) {
            options.console = console(&image, report).or(options.console);
            options.software_watchdog = image
                .flag("software_watchdog", report)
                .unwrap_or(options.software_watchdog);
            options.console_password =
                console_password(&image, report).or(options.console_password);
            options.secure_boot = secure_boot(&image, report).unwrap_or(options.secure_boot);
            options.kernel_arguments =
                kernel_arguments(&image, report).unwrap_or(options.kernel_arguments);
        }
        if let Some(drbd) = section(level, "drbd", report) {
            options.resync_min_rate = drbd
                .whole("resync_min_rate", 1..=1000, report)
                .or(options.resync_min_rate);
        }
        let mtu = level.whole("network_mtu", 1280..=1500, report);
        options.network.mtu = mtu
            .and_then(|mtu| mtu.try_into().ok())
            .or(options.network.mtu);
        options.failover = failover(level, report).or(options.failover);
        firewall::overlay(&mut options.firewall, level, report);
    }
    let others = ["internal_cidr", "filestore_cidr"]
        .map(|key| levels[1].entry(key)?.node.as_text()?.parse().ok());
    options.network.reserved = [cidr]
        .into_iter()
        .chain(others)
        .flatten()
        .map(|network| network.to_string())
        .collect();
    options
}

/// `drbd.replace_after`; `None` for `never`.
pub(super) fn replace_after(levels: [&Fields<'_>; 2], report: &mut Report<'_>) -> Option<Duration> {
    let mut delay = Some(Duration::from_secs(30 * 60));
    for level in levels {
        let Some(entry) = level
            .entry("drbd")
            .and_then(|e| e.node.get("replace_after"))
        else {
            continue;
        };
        let text = entry.node.as_text().unwrap_or_default();
        // Docker reads a bare number as nanoseconds.
        let has_unit = text.ends_with(char::is_alphabetic);
        delay = quantity::duration(text).filter(|delay| has_unit && delay.as_secs() >= 10);
        if delay.is_none() && text != "never" {
            report.error(
                entry.node.place,
                "`replace_after` is not a duration of at least 10 s",
                "write a number and a unit, such as `30m` or `2h`, or `never`",
            );
        }
    }
    delay
}

/// Also accepts `24:00`, hours of one digit and spaces. The error says which part is wrong.
fn parse_schedule(text: &str) -> Result<Schedule, String> {
    let time = |text: &str| {
        let time = format!("{:0>5}", text.trim()).replace("24:00", "00:00");
        // Each valid time differs from one of these.
        let is_valid = |other| format!("{time}-{other}").parse::<Schedule>().is_ok();
        match ["00:00", "00:01"].into_iter().any(is_valid) && text.trim().len() > 3 {
            true => Ok(time),
            false => Err(format!(
                "`{}` is not a time from `0:00` to `24:00`, which is always in UTC",
                text.trim()
            )),
        }
    };
    match text.split_once(['-', '–']) {
        Some((start, end)) => (format!("{}-{}", time(start)?, time(end)?).parse())
            .map_err(|_| "write two different times; the whole day is `anytime`".into()),
        None => (text.parse())
            .map_err(|_| "write two different times in UTC, such as `22:00-04:00`".into()),
    }
}

/// `drbd.verify`.
pub(super) fn verify(levels: [&Fields<'_>; 2], report: &mut Report<'_>) -> Schedule {
    let mut schedule = Schedule::default();
    for level in levels {
        let Some(entry) = level.entry("drbd").and_then(|e| e.node.get("verify")) else {
            continue;
        };
        match parse_schedule(entry.node.as_text().unwrap_or_default()) {
            Ok(parsed) => schedule = parsed,
            Err(help) => report.error(
                entry.node.place,
                "`verify` is not a time window, `anytime` or `never`",
                help,
            ),
        }
    }
    schedule
}

/// A section whose keys `sealed` checks.
fn section<'t>(level: &Fields<'t>, key: &str, report: &mut Report<'_>) -> Option<Fields<'t>> {
    let entry = level.entry(key)?;
    Fields::open_any(&entry.node, entry.place, format!("`{key}`"), report)
}

fn failover(level: &Fields<'_>, report: &mut Report<'_>) -> Option<Failover> {
    let node = &level.entry("failover")?.node;
    match node.as_text() {
        Some("fast") => Some(Failover::Fast),
        Some("slow") => Some(Failover::Slow),
        _ => {
            let message = "`failover` must be fast or slow";
            report.error(
                node.place,
                message,
                "write `slow` if hosts can pause for seconds",
            );
            None
        }
    }
}

fn secure_boot(image: &Fields<'_>, report: &mut Report<'_>) -> Option<SecureBoot> {
    let node = &image.entry("secure_boot")?.node;
    match node.as_text().map(str::to_lowercase).as_deref() {
        Some("enroll") => Some(SecureBoot::Enroll),
        None | Some("true" | "false" | "yes" | "no" | "on" | "off") => {
            Some(match image.flag("secure_boot", report)? {
                true => SecureBoot::Sign,
                false => SecureBoot::Off,
            })
        }
        Some(other) => {
            report.error(
                node.place,
                format!("`{other}` is not a Secure Boot mode"),
                "write True, False or enroll",
            );
            None
        }
    }
}

fn console(image: &Fields<'_>, report: &mut Report<'_>) -> Option<String> {
    let text = image.text("console", report)?;
    let (device, mode) = text.split_once(',').unwrap_or((&text, "115200"));
    let is_device = |kind: &str| {
        device
            .strip_prefix(kind)
            .is_some_and(|n| n.parse::<u8>().is_ok())
    };
    let is_mode = mode.len() <= 12
        && mode.starts_with(|c: char| c.is_ascii_digit())
        && mode.bytes().all(|b| b.is_ascii_alphanumeric());
    if (is_device("ttyS") || is_device("ttyAMA")) && is_mode {
        return Some(format!("{device},{mode}"));
    }
    if (is_device("tty") || is_device("hvc")) && device == text {
        return Some(text);
    }
    report.error(
        image.entry("console")?.node.place,
        format!("`{text}` is not a console"),
        "write ttyS1, ttyS1,57600n8, hvc0 or tty0",
    );
    None
}

fn console_password(image: &Fields<'_>, report: &mut Report<'_>) -> Option<String> {
    let node = &image.entry("console_password")?.node;
    let hash = node.as_text().filter(|text| is_password_hash(text));
    if hash.is_none() {
        // An excerpt of the line could show a password.
        report.error_anywhere(
            format!(
                "{}: `console_password` is not a SHA-512 or yescrypt hash",
                report.shown(node.place)
            ),
            "write the output of `openssl passwd -6`",
        );
    }
    hash.map(str::to_owned)
}

fn is_password_hash(text: &str) -> bool {
    let is_encoded = |b: u8| b.is_ascii_alphanumeric() || b"./$=".contains(&b);
    let length = match text.split('$').collect::<Vec<_>>()[..] {
        ["", "6", _, digest] | ["", "6", _, _, digest] => digest.len() == 86,
        ["", "y", _, _, digest] => digest.len() == 43,
        _ => false,
    };
    length && text.len() <= 256 && text.bytes().all(is_encoded)
}

fn kernel_arguments(image: &Fields<'_>, report: &mut Report<'_>) -> Option<Vec<String>> {
    let (mut arguments, mut bytes) = (Vec::new(), 0);
    for node in image.list("kernel_arguments", report)? {
        let text = fields::text(node, "kernel_arguments", report)?;
        let name = text.split('=').next().unwrap_or_default();
        bytes += text.len() + 1;
        if bytes > MAX_ARGUMENT_BYTES {
            report.error(
                node.place,
                format!("`kernel_arguments` exceeds {MAX_ARGUMENT_BYTES} bytes"),
                "remove some arguments",
            );
            break;
        } else if name.is_empty() || !text.bytes().all(|b| b.is_ascii_graphic() && b != b'"') {
            report.error(
                node.place,
                format!("{text:?} is not a single kernel argument"),
                "write one per item, in ASCII, without spaces or double quotes",
            );
        } else if [
            ARG_ROOT_HASH,
            ARG_ROOT_BLOCKS,
            ARG_ROOT_SALT,
            "hive.seed",
            "root",
            "init",
            "rdinit",
            "--",
        ]
        .contains(&name)
        {
            report.error(
                node.place,
                format!("the kernel argument `{name}` is reserved"),
                "remove it",
            );
        }
        arguments.push(text);
    }
    Some(arguments)
}
