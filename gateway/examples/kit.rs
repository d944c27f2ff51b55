//! Writes the files below `deploy/` that are made from the table of metrics.
//!
//! Owns: nothing.
//! Never: part of the product.
//! Invariants: none.
//! Source: docs/design/gateway.md#metrics.

use std::io;
use std::path::Path;

fn main() -> io::Result<()> {
    let deploy = Path::new(env!("CARGO_MANIFEST_DIR")).join("../deploy");
    for file in gateway::kit::files() {
        let path = deploy.join(file.path);
        path.parent().map_or(Ok(()), std::fs::create_dir_all)?;
        std::fs::write(path, file.text)?;
    }
    Ok(())
}
