//! Builds the manual with mdBook, and checks the links of the result.

use std::fs;
use std::path::{Path, PathBuf};

use crate::step::{Result, cargo, program, read, root, run, target, which};

const MDBOOK_VERSION: &str = "0.5";

/// Builds `target/book`.
pub fn build() -> Result {
    crate::results::Results::load()?.save()?;
    let (source, book) = (target().join("book-source"), target().join("book"));
    let mdbook = mdbook()?;
    stage(&source)?;
    let mut command = program(mdbook, &["build", "--dest-dir"]);
    run(command.arg(&book).arg(&source))?;
    let broken = broken_links(&book).map_err(|e| format!("reading {}: {e}", book.display()))?;
    if !broken.is_empty() {
        return Err(format!(
            "the book has broken links; a page is in it only if docs/SUMMARY.md lists it\n{}",
            broken.join("\n")
        ));
    }
    println!("open {}", book.join("index.html").display());
    Ok(())
}

/// Finds or installs mdBook. Compiling it takes minutes, so conda-forge's build is preferred.
fn mdbook() -> Result<PathBuf> {
    let prefix = target().join("mdbook");
    let program_path = which("mdbook").unwrap_or_else(|| prefix.join("bin/mdbook"));
    if program_path.exists() {
        return Ok(program_path);
    }
    let from_conda = |micromamba| {
        let mut command = program(micromamba, &["create", "--quiet", "--yes", "--prefix"]);
        command.arg(&prefix).args(["--channel", "conda-forge"]);
        run(command.arg(format!("mdbook={MDBOOK_VERSION}"))).is_ok()
    };
    if !which("micromamba").is_some_and(from_conda) {
        let package = format!("mdbook@^{MDBOOK_VERSION}");
        run(cargo(&["install", "--locked", "--debug", &package, "--root"]).arg(&prefix))?;
    }
    Ok(program_path)
}

/// Copies the pages with the repository's layout, so that links that leave `docs/` work in the book too.
fn stage(source: &Path) -> Result {
    let mut git = program("git", &["ls-files", "-zco", "--exclude-standard"]);
    let files = read(git.args(["*.md", "docs", "LICENSE-*"]))?;
    let copy = || -> std::io::Result<()> {
        let pages = source.join("src");
        if source.exists() {
            fs::remove_dir_all(source)?;
        }
        // Git also lists files whose deletion is not staged.
        for file in files.split('\0').filter(|file| root().join(file).is_file()) {
            let to = pages.join(file);
            to.parent().map_or(Ok(()), fs::create_dir_all)?;
            fs::copy(root().join(file), to)?;
        }
        for name in ["book.toml", "book.css"] {
            fs::rename(pages.join("docs").join(name), source.join(name))?;
        }
        let index = fs::read_to_string(pages.join("docs/SUMMARY.md"))?;
        let index = index.replace("](", "](docs/").replace("](docs/../", "](");
        // Pages link to the index, so it is a page too.
        let index = index + "\n[Contents](docs/SUMMARY.md)\n";
        fs::write(pages.join("SUMMARY.md"), index)
    };
    copy().map_err(|e| format!("copying the pages to {}: {e}", source.display()))
}

/// Lists the relative links and images of the pages below `directory` whose file or anchor is missing.
fn broken_links(directory: &Path) -> std::io::Result<Vec<String>> {
    let mut broken = Vec::new();
    for entry in fs::read_dir(directory)? {
        let page = entry?.path();
        if page.is_dir() {
            broken.extend(broken_links(&page)?);
        } else if page.extension().is_some_and(|end| end == "html") {
            for link in links(&fs::read_to_string(&page)?) {
                if !resolves(&page, link) {
                    broken.push(format!("{}: {link}", page.display()));
                }
            }
        }
    }
    Ok(broken)
}

/// The relative links and images in a page's content.
fn links(html: &str) -> Vec<&str> {
    let content = html.split_once("<main>").map_or("", |(_, rest)| rest);
    let values = |start| content.split(start).skip(1);
    let links = values("<a href=\"").chain(values("<img src=\""));
    let links = links.filter_map(|rest: &str| rest.split('"').next());
    links.filter(|link| !link.contains(':')).collect()
}

fn resolves(page: &Path, link: &str) -> bool {
    let (file, anchor) = link.split_once('#').unwrap_or((link, ""));
    let target = match file {
        "" => page.to_owned(),
        file => page.with_file_name(file),
    };
    let has_anchor = |html: String| html.contains(&format!(" id=\"{anchor}\""));
    target.is_file() && (anchor.is_empty() || fs::read_to_string(target).is_ok_and(has_anchor))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn missing_pages_anchors_and_images_are_found() {
        let book = std::env::temp_dir().join(format!("hive-book-{}", std::process::id()));
        fs::create_dir_all(book.join("guide")).unwrap();
        fs::write(book.join("a.html"), r#"<main><h1 id="top">"#).unwrap();
        let page = book.join("guide/b.html");
        let html = r##"<main><a href="../a.html#top"><a href="https://example.com/">
            <a href="../a.html#end"><a href="#top"><a href="c.html"><img src="d.svg">"##;
        fs::write(&page, html).unwrap();
        let broken = broken_links(&book).unwrap();
        fs::remove_dir_all(book).unwrap();
        let expected = ["../a.html#end", "#top", "c.html", "d.svg"];
        assert_eq!(
            broken,
            expected.map(|link| format!("{}: {link}", page.display()))
        );
    }
}
