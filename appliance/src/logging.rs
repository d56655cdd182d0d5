//! Writes `tracing` events to standard error, from where systemd passes them to the journal.
//!
//! A line is `<PRIORITY>MESSAGE KEY=value…`; see sd-daemon(3). The fields are part of the text, so that `grep` finds
//! them in the journal and in collected logs. The field `priority` overrides the event's level.

use std::fmt::{self, Debug, Write as _};

use tracing::field::{Field, Visit};
use tracing::{Event, Level, Subscriber};
use tracing_subscriber::filter::Targets;
use tracing_subscriber::fmt::format::Writer;
use tracing_subscriber::fmt::{FmtContext, FormatEvent, FormatFields, MakeWriter};
use tracing_subscriber::layer::SubscriberExt as _;
use tracing_subscriber::registry::LookupSpan;

/// The priorities of syslog(3).
pub(crate) const EMERGENCY: u64 = 0;
const ERROR: u64 = 3;
const WARNING: u64 = 4;
pub(crate) const NOTICE: u64 = 5;
/// The priority of a line without one.
const INFO: u64 = 6;

/// Logs at syslog's priority between `info!` and `warn!`.
macro_rules! notice {
    ($($argument:tt)+) => {
        tracing::info!(priority = $crate::logging::NOTICE, $($argument)+)
    };
}
pub(crate) use notice;

/// Installs the logger of the process. Every message starts with `prefix`.
pub fn init(prefix: &'static str) {
    // It fails only if there is a logger already.
    let _ = tracing::subscriber::set_global_default(subscriber(prefix, std::io::stderr));
}

/// Logs a line that a function without I/O has returned. It may start with a priority.
pub(crate) fn line(line: &str) {
    let prefixed = line.strip_prefix('<').and_then(|rest| rest.split_once('>'));
    let parsed = prefixed.and_then(|(priority, text)| Some((priority.parse().ok()?, text)));
    let (priority, text) = parsed.unwrap_or((INFO, line));
    let text = text.strip_prefix("hived: ").unwrap_or(text);
    tracing::info!(priority, "{text}");
}

fn subscriber<W>(prefix: &'static str, writer: W) -> impl Subscriber + Send + Sync
where
    W: for<'a> MakeWriter<'a> + Send + Sync + 'static,
{
    let format = tracing_subscriber::fmt::layer().event_format(Journal { prefix });
    // Every crate of the workspace, and none of the libraries.
    let own_crates = Targets::new().with_target("hive", Level::INFO);
    tracing_subscriber::registry()
        .with(format.with_writer(writer))
        .with(own_crates)
}

struct Journal {
    prefix: &'static str,
}

impl<S, N> FormatEvent<S, N> for Journal
where
    S: Subscriber + for<'a> LookupSpan<'a>,
    N: for<'a> FormatFields<'a> + 'static,
{
    fn format_event(
        &self,
        _: &FmtContext<'_, S, N>,
        mut writer: Writer<'_>,
        event: &Event<'_>,
    ) -> fmt::Result {
        let mut entry = Entry {
            priority: match *event.metadata().level() {
                Level::ERROR => ERROR,
                Level::WARN => WARNING,
                _ => INFO,
            },
            ..Entry::default()
        };
        event.record(&mut entry);
        if entry.priority != INFO {
            write!(writer, "<{}>", entry.priority)?;
        }
        writeln!(writer, "{}{}{}", self.prefix, entry.message, entry.fields)
    }
}

#[derive(Default)]
struct Entry {
    priority: u64,
    message: String,
    fields: String,
}

impl Visit for Entry {
    fn record_u64(&mut self, field: &Field, value: u64) {
        match field.name() {
            "priority" => self.priority = value,
            _ => self.record_debug(field, &value),
        }
    }

    fn record_str(&mut self, field: &Field, value: &str) {
        self.record_debug(field, &format_args!("{value}"));
    }

    fn record_debug(&mut self, field: &Field, value: &dyn Debug) {
        // Writing to a string cannot fail.
        let _ = match field.name() {
            "message" => write!(self.message, "{value:?}"),
            name => write!(self.fields, " {}={value:?}", name.to_ascii_uppercase()),
        };
    }
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use super::*;

    #[test]
    fn events_are_written_in_the_journals_format() {
        let file = tempfile::NamedTempFile::new().unwrap();
        let logger = subscriber("hived: ", Arc::new(file.reopen().unwrap()));
        tracing::subscriber::with_default(logger, || {
            let ip = std::net::Ipv4Addr::new(192, 0, 2, 9);
            tracing::info!(event = "vote", vip = %ip, "granting {ip} to {}", "h1");
            notice!("retrying");
            tracing::warn!("failed");
            tracing::error!(priority = EMERGENCY, "rebooting");
            line("<4>hived: volume db: diverged. EVENT=diverged");
            line("<none> is not a priority");
            tracing::warn!(target: "hyper", "from a library");
        });
        assert_eq!(
            std::fs::read_to_string(file.path()).unwrap(),
            "hived: granting 192.0.2.9 to h1 EVENT=vote VIP=192.0.2.9\n\
             <5>hived: retrying\n\
             <4>hived: failed\n\
             <0>hived: rebooting\n\
             <4>hived: volume db: diverged. EVENT=diverged\n\
             hived: <none> is not a priority\n"
        );
    }
}
