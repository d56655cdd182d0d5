//! The reference of all commands as Markdown, from the definitions that also make the help.

use std::fmt::Write as _;

use clap::{Arg, Command, CommandFactory};

use crate::command_line::Args;
use crate::help;

/// One command line on each line. The tests of the manual parse them.
const EXAMPLES: &str = include_str!("examples.sh");

/// The whole reference; `docs/reference/hive.md` is this text.
pub fn markdown() -> String {
    let mut root = Args::command();
    root.build();
    let mut out = String::from(
        "<!-- Written by `cargo xtask docs`; edit the definitions in cli/src instead. -->\n",
    );
    describe(&mut out, &root, 1);
    let mut groups = help::groups(&root);
    out += "\n| Group | Commands |\n|---|---|\n";
    for (heading, members) in &mut groups {
        members.retain(is_listed);
        let names = members.iter().map(|command| command.get_name());
        let links = Vec::from_iter(names.map(|name| format!("[`{name}`](#hive-{name})")));
        let _ = writeln!(out, "| {heading} | {} |", links.join(", "));
    }
    for (heading, members) in groups {
        let _ = writeln!(out, "\n## {heading}");
        for command in members {
            section(&mut out, command, 3);
        }
    }
    out
}

fn is_listed(command: &&Command) -> bool {
    !command.is_hide_set() && command.get_name() != "help"
}

/// The examples that invoke `command` itself, and not one of its subcommands.
fn examples<'a>(command: &'a Command, name: &'a str) -> impl Iterator<Item = &'static str> + 'a {
    EXAMPLES.lines().filter(move |line| {
        let mut words = line.split(' ');
        name.split(' ').all(|word| words.next() == Some(word))
            && words
                .next()
                .is_none_or(|next| command.find_subcommand(next).is_none())
    })
}

fn section(out: &mut String, command: &Command, level: usize) {
    describe(out, command, level);
    for sub in command.get_subcommands().filter(is_listed) {
        section(out, sub, level + 1);
    }
}

fn describe(out: &mut String, command: &Command, level: usize) {
    // Writing to a String can't fail.
    let name = command.get_bin_name().unwrap_or_else(|| command.get_name());
    let _ = writeln!(out, "\n{} {name}\n", "#".repeat(level));
    if let Some(about) = command.get_about() {
        let _ = writeln!(out, "{about}.\n");
    }
    for alias in command.get_visible_aliases() {
        let _ = writeln!(out, "Alias: `{alias}`.\n");
    }
    let usage = command.clone().render_usage().to_string();
    let usage = usage.trim_start_matches("Usage:").trim();
    let _ = writeln!(out, "```\n{usage}\n```");
    let shown = |arg: &&Arg| {
        !arg.is_hide_set()
            && !["help", "version"].contains(&arg.get_id().as_str())
            && (level == 1 || !arg.is_global_set())
    };
    let args: Vec<&Arg> = command.get_arguments().filter(shown).collect();
    if !args.is_empty() {
        let _ = writeln!(
            out,
            "\n| {} | Description |\n|---|---|",
            if level == 1 {
                "Global option"
            } else {
                "Argument"
            }
        );
        for arg in args {
            let _ = writeln!(
                out,
                "| `{}` | {} |",
                words(arg).replace('|', "\\|"),
                text(arg).replace('|', "\\|")
            );
        }
    }
    for text in [command.get_before_help(), command.get_after_help()]
        .into_iter()
        .flatten()
    {
        let _ = writeln!(out, "\n```text\n{}\n```", text.to_string().trim_end());
    }
    let examples = Vec::from_iter(examples(command, name));
    if !examples.is_empty() {
        let _ = writeln!(out, "\nFor example:\n\n```sh\n{}\n```", examples.join("\n"));
    }
}

/// How an argument is written: `-r, --root-dir DIR`.
fn words(arg: &Arg) -> String {
    let mut words = Vec::new();
    words.extend(arg.get_short().map(|c| format!("-{c}")));
    words.extend(arg.get_long().map(|l| format!("--{l}")));
    let aliases = arg.get_visible_aliases().unwrap_or_default();
    words.extend(aliases.iter().map(|alias| format!("--{alias}")));
    let takes = arg.get_action().takes_values();
    let values: Vec<_> = arg
        .get_value_names()
        .unwrap_or_default()
        .iter()
        .map(ToString::to_string)
        .collect();
    let mut text = words.join(", ");
    if takes && !values.is_empty() {
        let sep = if text.is_empty() { "" } else { " " };
        text = format!("{text}{sep}{}", values.join(" "));
    }
    if arg.is_positional() && !arg.is_required_set() {
        format!("[{text}]")
    } else {
        text
    }
}

fn text(arg: &Arg) -> String {
    let mut text = arg.get_help().map(ToString::to_string).unwrap_or_default();
    let default: Vec<_> = arg
        .get_default_values()
        .iter()
        .map(|v| v.to_string_lossy())
        .collect();
    if arg.get_action().takes_values() && !default.is_empty() {
        let _ = write!(text, " [default: {}]", default.join(","));
    }
    if let Some(env) = arg.get_env() {
        let _ = write!(text, " [variable: {}]", env.to_string_lossy());
    }
    let possible: Vec<_> = arg
        .get_possible_values()
        .iter()
        .map(|v| v.get_name().to_owned())
        .collect();
    if arg.get_action().takes_values() && !possible.is_empty() {
        let _ = write!(text, " [{}]", possible.join(", "));
    }
    text
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn definitions_are_sound() {
        Args::command().debug_assert();
    }

    #[test]
    fn every_command_and_option_is_there() {
        let text = markdown();
        for heading in [
            "# hive\n",
            "## Site\n\n### hive init\n",
            "### hive bake\n",
            "#### hive cache gc\n",
        ] {
            assert!(text.contains(heading), "{heading}");
        }
        assert!(text.contains("| `-r, --root-dir DIR` |"), "{text}");
        assert!(text.contains("[variable: HIVE_CACHE]"));
        assert!(!text.contains("hive reference"));
        for example in EXAMPLES.lines() {
            assert!(text.contains(&format!("\n{example}\n")), "{example}");
        }
    }
}
