//! The console's built files belong to its sources.
//!
//! Owns: comparing `console/dist/SOURCE` with a sum over the sources.
//! Never: builds anything: that needs Node.
//! Invariants: `console/scripts/source.mjs` makes the same sum.
//! Source: docs/design/gateway.md#console, ADR-0017.

use std::path::{Path, PathBuf};
use std::{fs, io};

use crc32fast::Hasher;

use super::{Finding, at};

/// The sources of the built files.
const PARTS: [&str; 6] = [
    "index.html",
    "package-lock.json",
    "public",
    "src",
    "tsconfig.json",
    "vite.config.ts",
];

pub(super) fn check(root: &Path, findings: &mut Vec<Finding>) -> io::Result<()> {
    let console = root.join("console");
    if !console.is_dir() {
        return Ok(());
    }
    let noted = fs::read_to_string(console.join("dist/SOURCE")).unwrap_or_default();
    if noted.trim() != sum(&console)? {
        findings.push(Finding {
            path: "console/dist".to_owned(),
            line: 0,
            what: "was built from other sources: run `npm ci && npm run build` in console/"
                .to_owned(),
        });
    }
    Ok(())
}

fn sum(console: &Path) -> io::Result<String> {
    let mut names = Vec::new();
    for part in PARTS {
        collect(console, &console.join(part), &mut names)?;
    }
    names.sort();
    let mut sum = Hasher::new();
    for name in names {
        sum.update(name.as_bytes());
        sum.update(b"\n");
        sum.update(&fs::read(console.join(&name))?);
    }
    Ok(format!("{:08x}", sum.finalize()))
}

fn collect(console: &Path, path: &PathBuf, names: &mut Vec<String>) -> io::Result<()> {
    if !path.is_dir() {
        let name = path.strip_prefix(console).unwrap_or(path);
        names.push(name.to_string_lossy().into_owned());
        return Ok(());
    }
    for entry in fs::read_dir(path).map_err(|error| at(path, &error))? {
        collect(console, &entry?.path(), names)?;
    }
    Ok(())
}
