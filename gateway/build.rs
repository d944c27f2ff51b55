//! Puts the console's built files into the program.
//!
//! Owns: compressing them and writing the table that `src/console.rs` includes.
//! Never: builds the console: that needs Node, and `cargo build` must not.
//! Invariants: the same files give the same table.
//! Source: docs/design/gateway.md#console, ADR-0017.

use std::fmt::Write as _;
use std::io::{self, Write as _};
use std::path::{Path, PathBuf};
use std::{env, fs};

use flate2::Compression;
use flate2::write::GzEncoder;

fn main() -> io::Result<()> {
    let dist = Path::new("../console/dist");
    println!("cargo::rerun-if-changed={}", dist.display());
    let out = PathBuf::from(env::var_os("OUT_DIR").unwrap_or_default());
    let mut table = String::from("&[\n");
    for (number, path) in files(dist)?.into_iter().enumerate() {
        let bytes = fs::read(&path)?;
        let mut packed = GzEncoder::new(Vec::new(), Compression::best());
        packed.write_all(&bytes)?;
        let target = out.join(format!("console-{number}.gz"));
        fs::write(&target, packed.finish()?)?;
        let name = path.strip_prefix(dist).unwrap_or(&path);
        writeln!(
            table,
            "    File {{ path: {:?}, tag: \"\\\"{:08x}-{}\\\"\", packed: include_bytes!({target:?}) }},",
            format!("/{}", name.display()),
            crc32c::crc32c(&bytes),
            bytes.len(),
        )
        .map_err(io::Error::other)?;
    }
    table.push(']');
    fs::write(out.join("console.rs"), table)
}

/// Every file below a folder, in the order of their names.
fn files(folder: &Path) -> io::Result<Vec<PathBuf>> {
    let mut found = Vec::new();
    for entry in fs::read_dir(folder)? {
        let path = entry?.path();
        match path.is_dir() {
            true => found.extend(files(&path)?),
            false => found.push(path),
        }
    }
    found.sort();
    Ok(found)
}
