//! The timelines as one HTML page, without scripts or other files.

use super::timeline::{Source, Span, Timeline};
use crate::report::escape;

pub fn render(seed: u32, rounds: &[Timeline]) -> String {
    let failed = rounds
        .iter()
        .filter(|round| round.texts(Source::Violation).next().is_some())
        .count();
    format!(
        "<!doctype html>\n<html lang=\"en\"><meta charset=\"utf-8\"><meta name=\"viewport\" content=\"width=device-width\">\n\
         <title>Chaos test, seed {seed}</title><style>{}</style>\n<h1>Chaos test, seed {seed}</h1>\n\
         <p>{failed} of {} rounds failed. Times are on the hosts' clock, and red marks an outage. A service is blank while the swarm has no leader to report it.</p>\n{}</html>\n",
        include_str!("page.css"),
        rounds.len(),
        String::from_iter(rounds.iter().map(section))
    )
}

fn section(round: &Timeline) -> String {
    let bar = |class: &str, Span { from, to }, title: &str, label: &str| {
        let [left, width] =
            [from, to - from].map(|seconds| 100.0 * seconds / round.seconds.max(1.0));
        format!(
            "<i class=\"{class}\" style=\"left:{left:.2}%;width:{width:.2}%\" title=\"{from:.0} s: {}\">{label}</i>",
            escape(title)
        )
    };
    let lane =
        |name: &str, bars: String| format!("<span>{}</span><div>{bars}</div>\n", escape(name));
    let mut lanes = String::new();
    for (name, source) in [("steps", Source::Step), ("hive's actions", Source::Action)] {
        let events = round.events.iter().filter(|event| event.source == source);
        lanes += &lane(
            name,
            events
                .map(|event| {
                    bar(
                        "mark",
                        Span {
                            from: event.seconds,
                            to: event.seconds,
                        },
                        &event.text,
                        "",
                    )
                })
                .collect(),
        );
    }
    for (name, spans) in &round.probes {
        let down = round
            .outages(name)
            .into_iter()
            .map(|gap| bar("down", gap, "down", &format!("{:.0} s", gap.to - gap.from)));
        lanes += &lane(
            name,
            spans
                .iter()
                .map(|span| bar("up", *span, "up", ""))
                .chain(down)
                .collect(),
        );
    }
    let rows = |is_shown: fn(Source) -> bool| {
        let events = round.events.iter().filter(|event| is_shown(event.source));
        String::from_iter(events.map(|event| {
            format!(
                "<tr class=\"{:?}\"><td>{:.0} s<td>{}\n",
                event.source,
                event.seconds,
                escape(&event.text)
            )
        }))
    };
    format!(
        "<h2>{}</h2>\n<figure>{lanes}<span></span><p><span>0 s</span><span>{:.0} s</span></p></figure>\n<table>{}</table>\n\
         <details><summary>All events</summary><table>{}</table></details>\n",
        escape(&round.name),
        round.seconds,
        rows(|source| matches!(source, Source::Step | Source::Violation)),
        rows(|_| true)
    )
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn names_and_log_lines_stay_text() {
        let (mut round, text) = (Timeline::named("1"), "\"><b>");
        round.probes.insert(text.into(), Vec::new());
        round.note(Source::Action, text.into());
        round.note(Source::Violation, text.into());
        let page = render(7, &[round]);
        assert!(
            page.contains("1 of 1 rounds failed")
                && page.contains("&quot;&gt;&lt;b&gt;")
                && !page.contains("<b>")
        );
    }
}
