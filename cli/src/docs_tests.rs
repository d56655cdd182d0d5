//! Checks the `hive` command lines and relative links in the repository's Markdown files.

use std::fs;
use std::path::{Path, PathBuf};

use clap::error::{ContextKind, ErrorKind};
use pulldown_cmark::{CodeBlockKind, Event, Options, Parser, Tag, TagEnd};
use regex::Regex;

use crate::command_line::Args;

#[derive(Default)]
struct Page {
    scripts: String,
    inline_code: Vec<String>,
    links: Vec<String>,
    anchors: Vec<String>,
}

impl Page {
    fn read(path: &Path) -> Self {
        let source = fs::read_to_string(path).unwrap();
        let (mut page, mut text, mut shell) = (Self::default(), String::new(), false);
        for event in Parser::new_ext(&source, Options::ENABLE_TABLES) {
            match event {
                Event::Start(Tag::Link { dest_url, .. } | Tag::Image { dest_url, .. }) => {
                    page.links.push(dest_url.to_string());
                }
                Event::Start(Tag::CodeBlock(CodeBlockKind::Fenced(language))) => {
                    shell = ["", "sh", "bash", "console"].contains(&&*language);
                }
                Event::End(TagEnd::CodeBlock) => shell = false,
                Event::Start(Tag::Heading { .. }) => text.clear(),
                Event::End(TagEnd::Heading(_)) => {
                    text.retain(|c| c.is_alphanumeric() || " -_".contains(c));
                    page.anchors.push(text.to_lowercase().replace(' ', "-"));
                }
                Event::Text(part) if shell => page.scripts += &part,
                Event::Text(part) => text += &part,
                Event::Code(code) => {
                    text += &code;
                    page.inline_code.push(code.to_string());
                }
                _ => {}
            }
        }
        page
    }
}

fn workspace() -> PathBuf {
    let package = std::env::var("CARGO_MANIFEST_DIR");
    Path::new(package.as_deref().unwrap_or(env!("CARGO_MANIFEST_DIR"))).join("..")
}

fn markdown_files(directory: &Path) -> Vec<PathBuf> {
    let mut files = Vec::new();
    for entry in fs::read_dir(directory).unwrap().map(Result::unwrap) {
        let name = entry.file_name().into_string().unwrap();
        if name.ends_with(".md") {
            files.push(entry.path());
        } else if entry.file_type().unwrap().is_dir() && name != "target" && !name.starts_with('.')
        {
            files.extend(markdown_files(&entry.path()));
        }
    }
    files
}

/// Extracts the `hive` invocations of a script, without redirections and comments.
fn commands(script: &str) -> Vec<String> {
    let start = r"(?m)(?:^|[$&|;] |\$\() *(?:sudo |\w+=\S+ )*";
    let pattern = Regex::new(&format!(
        r#"{start}(hive (?:'[^']*'|"[^"]*"|[^\n#&|;<>)])*)"#
    ));
    let script = script
        .replace("\\\n", " ")
        .replace("\"$(command -v hive)\"", "hive");
    pattern
        .unwrap()
        .captures_iter(&script)
        .map(|c| c[1].trim().to_owned())
        .collect()
}

/// Parses one invocation. A mention in prose (`partial`) may omit required arguments.
fn check_command(command: &str, partial: bool) -> Result<(), String> {
    let digest = format!("sha256:{:064}", 0);
    let words = shlex::split(command).ok_or("unbalanced quotes")?;
    let words = words
        .iter()
        .map(|word| match word.trim_matches(['[', ']']) {
            "STAGE" => "private",
            "PHASE" => "setup-hosts",
            "SECONDS" | "PORT" | "N" => "1",
            "sha256:..." => digest.as_str(),
            word => word,
        });
    let Err(error) = <Args as clap::Parser>::try_parse_from(words) else {
        return Ok(());
    };
    let value = error
        .get(ContextKind::InvalidValue)
        .map(ToString::to_string);
    match error.kind() {
        ErrorKind::DisplayHelp | ErrorKind::DisplayVersion => Ok(()),
        ErrorKind::MissingRequiredArgument
        | ErrorKind::MissingSubcommand
        | ErrorKind::DisplayHelpOnMissingArgumentOrSubcommand
            if partial =>
        {
            Ok(())
        }
        ErrorKind::InvalidValue if partial && value.as_deref() == Some("") => Ok(()),
        _ => Err(error.to_string().lines().take(1).collect()),
    }
}

fn link_resolves(page: &Path, link: &str) -> bool {
    let (file, anchor) = link.split_once('#').unwrap_or((link, ""));
    let target = match file {
        "" => page.to_owned(),
        file => page.parent().unwrap().join(file),
    };
    target.exists()
        && (anchor.is_empty() || Page::read(&target).anchors.iter().any(|a| a == anchor))
}

#[test]
fn documented_command_lines_parse() {
    let (mut count, mut failures) = (0, Vec::new());
    for path in markdown_files(&workspace()) {
        let mut page = Page::read(&path);
        // Its code blocks are usage patterns that clap generated.
        if path.ends_with("docs/reference/hive.md") {
            page.scripts.clear();
        }
        for (script, partial) in [(page.scripts, false), (page.inline_code.join("\n"), true)] {
            for command in commands(&script) {
                count += 1;
                if let Err(error) = check_command(&command, partial) {
                    failures.push(format!("{}: {command}: {error}", path.display()));
                }
            }
        }
    }
    println!("{count} command lines");
    assert!(count > 100);
    assert!(failures.is_empty(), "{}", failures.join("\n"));
}

#[test]
fn relative_links_resolve() {
    let mut broken = Vec::new();
    for path in markdown_files(&workspace()) {
        for link in Page::read(&path).links {
            if !link.contains("://") && !link_resolves(&path, &link) {
                broken.push(format!("{}: {link}", path.display()));
            }
        }
    }
    assert!(broken.is_empty(), "{}", broken.join("\n"));
}

#[test]
fn the_index_lists_every_page() {
    let docs = workspace().join("docs");
    let links = Page::read(&docs.join("SUMMARY.md")).links;
    let mut pages = markdown_files(&docs);
    pages.extend(markdown_files(&docs.join("../examples")));
    pages.retain(|page| !page.ends_with("SUMMARY.md"));
    pages.retain(|page| !links.iter().any(|link| docs.join(link) == *page));
    // Released hosts print the path of this one page, which points to its successor.
    assert_eq!(
        pages,
        [docs.join("guide/swarm.md")],
        "not in docs/SUMMARY.md"
    );
}

#[test]
fn mistakes_are_detected() {
    assert_eq!(
        commands("A=1 hive bake && sudo hive ssh -- 'a | b' > c # hive d\ncargo test -p hive e"),
        ["hive bake", "hive ssh -- 'a | b'"]
    );
    for wrong in ["hive bkae", "hive bake --nope", "hive -s nope bake"] {
        assert!(check_command(wrong, true).is_err(), "{wrong}");
    }
    assert!(check_command("hive rollback", false).is_err());
    for wrong in ["missing.md", "#missing"] {
        assert!(!link_resolves(&workspace().join("README.md"), wrong));
    }
}
