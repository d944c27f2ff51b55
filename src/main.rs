//! The `rapidmq` binary.
//!
//! Owns: the entry point.
//! Never: holds logic; `cli`, `config` and `boot` do.
//! Invariants: ends with the exit code of the failure, and prints it to standard error if possible.
//! Source: docs/design/interface.md#conventions.

mod boot;
mod cli;
mod clock;
mod config;
mod failure;
mod logging;
mod secrets;

use std::process::ExitCode;

fn main() -> ExitCode {
    if let Some(code) = control::run_as_mdns_responder() {
        return code;
    }
    boot::stay_down();
    let code = cli::run(&cli::parse());
    logging::flush();
    code
}
