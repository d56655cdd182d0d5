//! The responses of AWS's query APIs.

use anyhow::{Context, Result};
use xmlparser::{ElementEnd, Token, Tokenizer};

#[derive(Debug, Default)]
pub struct Element {
    name: String,
    text: String,
    children: Vec<Element>,
}

impl Element {
    pub fn parse(text: &str) -> Result<Self> {
        const UNBALANCED: &str = "the XML is unbalanced";
        let (mut current, mut parents) = (Self::default(), Vec::new());
        for token in Tokenizer::from(text) {
            match token? {
                Token::ElementStart { local, .. } => {
                    parents.push(std::mem::take(&mut current));
                    current.name = local.to_string();
                }
                Token::Text { text } => current.text = unescape(&text),
                Token::ElementEnd { end, .. } if end != ElementEnd::Open => {
                    let child = std::mem::replace(&mut current, parents.pop().context(UNBALANCED)?);
                    current.children.push(child);
                }
                _ => {}
            }
        }
        parents.is_empty().then_some(current).context(UNBALANCED)
    }

    /// A child with this name or, if there is none, a later descendant.
    fn find(&self, name: &str) -> Option<&Self> {
        (self.children.iter().find(|child| child.name == name))
            .or_else(|| self.children.iter().find_map(|child| child.find(name)))
    }

    /// The text of a descendant; empty if there is none.
    pub fn text(&self, name: &str) -> &str {
        self.find(name).map_or("", |element| element.text.trim())
    }

    pub fn required(&self, name: &str) -> Result<&str> {
        let text = Some(self.text(name)).filter(|text| !text.is_empty());
        text.with_context(|| format!("AWS returned no {name}"))
    }

    /// The members of a list.
    pub fn list(&self, name: &str) -> &[Self] {
        self.find(name).map_or(&[], |list| &list.children)
    }
}

fn unescape(text: &str) -> String {
    let entities = [
        ("&lt;", "<"),
        ("&gt;", ">"),
        ("&quot;", "\""),
        ("&apos;", "'"),
        ("&amp;", "&"),
    ];
    (entities.iter()).fold(text.to_owned(), |text, (from, to)| text.replace(from, to))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn members_are_found_and_a_truncated_response_is_an_error() {
        let text = r#"<?xml version="1.0"?><R xmlns="x"><L><member><A><Id>1</Id></A><Id>a&amp;b</Id></member><member/></L></R>"#;
        let root = Element::parse(text).unwrap();
        assert_eq!(
            Vec::from_iter(root.list("L").iter().map(|m| m.text("Id"))),
            ["a&b", ""]
        );
        assert!(
            root.required("Other").is_err() && Element::parse(&text[..text.len() - 4]).is_err()
        );
    }
}
