//! Prints `docs/metrics.md`.
//!
//! Owns: nothing.
//! Never: part of the product.
//! Invariants: none.
//! Source: docs/design/gateway.md#metrics.

use std::io::{self, Write};

fn main() -> io::Result<()> {
    io::stdout().write_all(gateway::reference().as_bytes())
}
