//! `rapidmq completions` and `rapidmq man`: help for shells and readers.
//!
//! Owns: writing both from the tree of verbs.
//! Never: says something that `--help` does not.
//! Invariants: one page per verb.
//! Source: docs/design/interface.md#conventions.

use std::fs;
use std::path::{Path, PathBuf};

use clap::Args;
use clap_complete::Shell;
use clap_mangen::Man;

use super::failure::Failure;
use super::output;

#[derive(Debug, Args)]
pub(crate) struct Completions {
    /// Shell.
    #[arg(value_enum)]
    shell: Shell,
}

#[derive(Debug, Args)]
pub(crate) struct Manual {
    /// Folder for the pages; made if missing.
    folder: PathBuf,
}

/// Writes a shell completion script.
///
/// # Errors
/// Standard output is gone.
pub(crate) fn completions(args: &Completions) -> Result<(), Failure> {
    let mut text = Vec::new();
    clap_complete::generate(args.shell, &mut super::command(), "rapidmq", &mut text);
    output::bytes(&text)
}

/// Writes a page for each verb.
///
/// # Errors
/// The folder cannot be written.
pub(crate) fn manual(args: &Manual) -> Result<(), Failure> {
    fs::create_dir_all(&args.folder)?;
    let mut command = super::command();
    command.build();
    write(&command, "rapidmq", &args.folder)?;
    output::line(&format!("man {}/rapidmq.1", args.folder.display()))
}

fn write(command: &clap::Command, name: &str, folder: &Path) -> Result<(), Failure> {
    let mut page = Vec::new();
    Man::new(command.clone()).title(name).render(&mut page)?;
    fs::write(folder.join(format!("{name}.1")), page)?;
    let verbs = command
        .get_subcommands()
        .filter(|verb| verb.get_name() != "help" && !verb.is_hide_set());
    for verb in verbs {
        write(verb, &format!("{name}-{}", verb.get_name()), folder)?;
    }
    Ok(())
}
