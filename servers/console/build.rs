//! Embeds the files of the console and the pages of the manual.

use std::fmt::Write;
use std::io;
use std::path::{Path, PathBuf};

fn files_below(directory: &Path, found: &mut Vec<PathBuf>) -> io::Result<()> {
    for entry in std::fs::read_dir(directory)? {
        let path = entry?.path();
        if path.is_dir() {
            files_below(&path, found)?;
        } else {
            found.push(path);
        }
    }
    Ok(())
}

/// Writes a slice of the names and texts of the files that have one of `extensions`.
fn embed(root: &str, extensions: &[&str], output: &str) -> Result<(), Box<dyn std::error::Error>> {
    io::Write::write_all(
        &mut io::stdout(),
        format!("cargo::rerun-if-changed={root}\n").as_bytes(),
    )?;
    let mut files = Vec::new();
    files_below(Path::new(root), &mut files)?;
    files.retain(|path| {
        path.extension()
            .is_some_and(|own| extensions.iter().any(|wanted| own == *wanted))
    });
    files.sort();
    let mut items = String::new();
    for path in files {
        // An `include_str!` would name this checkout, but other checkouts may reuse the output.
        let text = std::fs::read_to_string(&path)?;
        writeln!(items, "({:?}, {text:?}),", path.strip_prefix(root)?)?;
    }
    Ok(std::fs::write(
        Path::new(&std::env::var("OUT_DIR")?).join(output),
        format!("&[{items}]"),
    )?)
}

fn main() -> Result<(), Box<dyn std::error::Error>> {
    embed("page", &["html", "css", "js", "svg"], "page.rs")?;
    embed("../../docs", &["md"], "manual.rs")
}
