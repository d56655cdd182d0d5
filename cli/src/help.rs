//! `hive --help` shows the common subcommands, and `hive --help-all` all of them in groups.

use clap::{Arg, ArgAction, Command, CommandFactory, FromArgMatches};

use crate::command_line::Args;
use crate::policy::Subcommand;

/// Headings with the names of their subcommands. Any other subcommand is listed under [`OTHER`].
const GROUPS: [(&str, &str); 9] = [
    ("Site", "init check plan apply history secret operators"),
    (
        "Images and media",
        "lock audit bake seed flash publish images bundle",
    ),
    (
        "Hosts",
        "run ssh status upgrade reboot retire keys addons proxy",
    ),
    (
        "Services",
        "deploy stack ps top logs exec job cp forward rollback rebalance volumes vips caddyfile ui docker",
    ),
    (
        "Recovery",
        "doctor support alerts backup found recover rejoin",
    ),
    (
        "Deployment phases",
        "all build-infra setup-hosts build-images build-volumes build-networks \
         deploy-services initialize-services",
    ),
    (
        "Inventory",
        "inventory list-hosts list-services list-volumes schema",
    ),
    ("Testing", "test fault"),
    ("Variables", "set get unset list"),
];

const OTHER: &str = "Other commands";

/// What a new user needs, in the order of first use.
const COMMON: &str = "init check plan apply status secret deploy ps logs exec forward rollback backup \
    test upgrade bake flash ssh ui doctor";
const ALL: &str = "help-all";

/// Parses the command line; prints help or a usage error and exits where clap would.
pub fn parse() -> (Args, Subcommand) {
    let mut command = match std::env::args_os().any(|it| it.to_str() == Some(&format!("--{ALL}"))) {
        true => grouped(Args::command()),
        false => short(Args::command()),
    };
    let matches = command.get_matches_mut();
    let args =
        Args::from_arg_matches(&matches).unwrap_or_else(|error| error.format(&mut command).exit());
    (args, Subcommand::of(&matches))
}

/// The option that prints the whole help.
pub fn all() -> Arg {
    Arg::new(ALL).long(ALL).action(ArgAction::Help).hide(true)
}

/// Each heading with its subcommands.
pub fn groups(root: &Command) -> Vec<(&'static str, Vec<&Command>)> {
    let mut rest: Vec<_> = root.get_subcommands().collect();
    let mut groups = Vec::from(GROUPS.map(|(heading, names)| {
        let members = names.split(' ').filter_map(|name| {
            let index = rest.iter().position(|c| c.get_name() == name)?;
            Some(rest.remove(index))
        });
        (heading, members.collect())
    }));
    groups.push((OTHER, rest));
    groups
}

fn short(root: Command) -> Command {
    let common = COMMON
        .split(' ')
        .filter_map(|name| root.find_subcommand(name));
    let commands = section("Common commands", common);
    root.help_template(format!(
        "{{about-with-newline}}\n{{usage-heading}} hive [-s STAGE] COMMAND\n\n{commands}\
         Start with `hive init mysite`, then run `hive apply` in that directory.\n\
         `hive COMMAND --help` describes a command.\n\
         `hive --{ALL}` lists all commands, the global options and the exit codes."
    ))
}

fn grouped(root: Command) -> Command {
    let sections = groups(&root).into_iter();
    let sections =
        String::from_iter(sections.map(|(heading, members)| section(heading, members.into_iter())));
    let header = *root.get_styles().get_header();
    root.help_template(format!(
        "{{about-with-newline}}\n{{before-help}}{{usage-heading}} {{usage}}\n\n{sections}\
         {header}Options:{header:#}\n{{options}}{{after-help}}"
    ))
}

/// Lets clap render one group, so that it is styled and wrapped like the rest of the help.
fn section<'a>(heading: &'static str, members: impl Iterator<Item = &'a Command>) -> String {
    let members = members.enumerate().map(|(i, c)| c.clone().display_order(i));
    let help = Command::new("group")
        .disable_help_flag(true)
        .disable_help_subcommand(true)
        .subcommand_help_heading(heading)
        .subcommands(members)
        .help_template("{all-args}")
        .render_help();
    format!("{}\n", help.ansi())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_short_help_fits_a_screen() {
        let help = short(Args::command()).render_long_help().to_string();
        assert!(help.lines().count() <= 36, "{help}");
        for name in COMMON.split(' ') {
            assert!(help.contains(&format!("\n  {name} ")), "{name}\n{help}");
        }
        let all = grouped(Args::command()).try_get_matches_from(["hive", "--help-all"]);
        assert!(all.unwrap_err().to_string().contains("Exit codes"));
    }

    #[test]
    fn every_visible_subcommand_is_listed_once() {
        let root = Args::command().subcommand(Command::new("ungrouped").about("New"));
        let help = grouped(root.clone()).render_help().to_string();
        for command in root.get_subcommands() {
            let row = format!("\n  {} ", command.get_name());
            let expected = usize::from(!command.is_hide_set());
            assert_eq!(help.matches(&row).count(), expected, "{row}\n{help}");
        }
        let (_, other) = help.split_once(OTHER).unwrap();
        assert!(other.contains("\n  ungrouped ") && !other.contains("\n  bake "));
        assert!(other.contains("--root-dir"), "{help}");
    }
}
