//! `.dockerignore` patterns, matched as the Docker client does. They are not globs: braces are literal, only
//! `^` negates a class, and `**` also has a meaning inside a name.

use std::path::Path;

use anyhow::{Context, Result, bail, ensure};
use hive_system::text::without_bom;

const MAX_PATTERNS: usize = 5000;
const MAX_PATTERN_BYTES: usize = 1024;

#[derive(Debug, PartialEq, Eq)]
enum Token {
    Literal(char),
    /// `?`
    One,
    /// `*`
    Name,
    /// Nothing, or anything that ends in a slash.
    Directories,
    Anything,
    Class {
        negated: bool,
        ranges: Vec<(char, char)>,
    },
}

struct Rule {
    tokens: Vec<Token>,
    excludes: bool,
}

/// The rules of one file.
#[derive(Default)]
pub struct Rules(Vec<Rule>);

impl Rules {
    /// `file` names the text in errors.
    pub fn parse(text: &str, file: &Path) -> Result<Self> {
        let mut rules = Vec::new();
        for (line, number) in without_bom(text).lines().zip(1..) {
            if line.starts_with('#') || line.trim().is_empty() {
                continue;
            }
            let rule = match rules.len() < MAX_PATTERNS {
                true => Rule::parse(line.trim()),
                false => Err(anyhow::anyhow!("the limit is {MAX_PATTERNS} patterns")),
            };
            rules.push(rule.with_context(|| format!("{}:{number}", file.display()))?);
        }
        Ok(Self(rules))
    }

    /// Whether something in an excluded directory may be included.
    pub fn has_exceptions(&self) -> bool {
        self.0.iter().any(|rule| !rule.excludes)
    }

    /// The last rule that matches the path or one of its parents decides.
    pub fn exclude(&self, path: &Path) -> bool {
        let path = Vec::from_iter(path.to_string_lossy().chars());
        let rule = self.0.iter().rfind(|rule| rule.matches(&path));
        rule.is_some_and(|rule| rule.excludes)
    }
}

impl Rule {
    fn parse(line: &str) -> Result<Self> {
        ensure!(
            line.len() <= MAX_PATTERN_BYTES,
            "a pattern is limited to {MAX_PATTERN_BYTES} bytes"
        );
        ensure!(line != "!", "`!` needs a pattern");
        let pattern = clean(line.strip_prefix('!').unwrap_or(line).trim());
        let mut tokens = Vec::new();
        let mut rest = pattern.chars().peekable();
        while let Some(c) = rest.next() {
            tokens.push(match c {
                '*' if rest.next_if_eq(&'*').is_some() => {
                    let has_slash = rest.next_if_eq(&'/').is_some();
                    // `**NAME` matches every path that ends in NAME, but only without other wildcards.
                    let is_suffix = tokens.is_empty()
                        && !has_slash
                        && !pattern[2..].contains(['*', '?', '[', ']', '\\']);
                    match is_suffix || rest.peek().is_none() {
                        true => Token::Anything,
                        false => Token::Directories,
                    }
                }
                '*' => Token::Name,
                '?' => Token::One,
                '\\' => Token::Literal(rest.next().context("the pattern ends in a backslash")?),
                '[' => {
                    let negated = rest.next_if_eq(&'^').is_some();
                    let mut ranges = Vec::new();
                    while ranges.is_empty() || rest.next_if_eq(&']').is_none() {
                        let low = class_member(&mut rest)?;
                        let high = rest.next_if_eq(&'-').map(|_| class_member(&mut rest));
                        ranges.push((low, high.unwrap_or(Ok(low))?));
                    }
                    Token::Class { negated, ranges }
                }
                c => Token::Literal(c),
            });
        }
        Ok(Self {
            tokens,
            excludes: !line.starts_with('!'),
        })
    }

    /// Tracks every position that the tokens so far can reach, so no pattern causes backtracking.
    fn matches(&self, path: &[char]) -> bool {
        let mut reached = vec![0];
        for token in &self.tokens {
            let Some(&first) = reached.first() else {
                return false;
            };
            let was_reached = |end: usize| reached.binary_search(&end).is_ok();
            let step = |accepts: &dyn Fn(char) -> bool| {
                let starts = reached
                    .iter()
                    .filter(|&&at| path.get(at).is_some_and(|&c| accepts(c)));
                starts.map(|at| at + 1).collect()
            };
            let ends = first..=path.len();
            reached = match token {
                Token::Literal(literal) => step(&|c| c == *literal),
                Token::One => step(&|c| c != '/'),
                Token::Class { negated, ranges } => step(&|c| {
                    ranges.iter().any(|&(low, high)| (low..=high).contains(&c)) != *negated
                }),
                Token::Anything => ends.collect(),
                Token::Directories => ends
                    .filter(|&end| was_reached(end) || path[end - 1] == '/')
                    .collect(),
                Token::Name => {
                    let mut inside = false;
                    let extends = |&end: &usize| {
                        inside = was_reached(end) || (inside && path[end - 1] != '/');
                        inside
                    };
                    ends.filter(extends).collect()
                }
            };
        }
        reached
            .iter()
            .any(|&end| end > 0 && path.get(end).is_none_or(|&c| c == '/'))
    }
}

fn class_member(rest: &mut impl Iterator<Item = char>) -> Result<char> {
    match rest.next() {
        Some('\\') => rest.next().context("the pattern ends in a backslash"),
        None | Some(']' | '-') => {
            bail!("invalid character class; write `\\[` for a literal bracket")
        }
        Some(c) => Ok(c),
    }
}

/// Resolves `.` and `..`, and removes repeated, leading and trailing slashes.
fn clean(pattern: &str) -> String {
    let mut parts = Vec::new();
    for part in pattern.split('/') {
        match part {
            "" | "." => {}
            ".." if parts.last().is_some_and(|last| *last != "..") => drop(parts.pop()),
            ".." if pattern.starts_with('/') => {}
            part => parts.push(part),
        }
    }
    parts.join("/")
}
