//! Questions on a terminal.
//!
//! Owns: the prompt, and the choice between flag, typed answer and proposal.
//! Never: changes the terminal's mode, so Ctrl-C leaves it usable; writes to standard output.
//! Invariants: a bad typed answer is asked for again; a bad flag ends the command.
//! Source: docs/init.md#questions.

use std::io::{self, IsTerminal as _, Write as _};

use super::{Failure, Init, Kind, output};
use crate::config::nearest_switch;

/// Where the answers come from.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Dialogue {
    Terminal,
    Proposals,
}

pub(super) struct Question<'a> {
    /// The explanation above the prompt.
    pub(super) about: &'a str,
    pub(super) label: &'a str,
    /// The value of the question's flag.
    pub(super) given: Option<&'a str>,
    pub(super) proposal: &'a str,
}

impl Dialogue {
    /// # Errors
    /// Questions are wanted, and there is no terminal.
    pub(super) fn open(args: &Init) -> Result<Self, Failure> {
        if args.yes {
            return Ok(Self::Proposals);
        }
        if io::stdin().is_terminal() && io::stderr().is_terminal() {
            return Ok(Self::Terminal);
        }
        Err(Failure::new(Kind::Usage, "init cannot ask its questions")
            .why("there is no terminal")
            .fix("add --yes to accept the proposals; `rapidmq init --help` lists a flag for each question"))
    }

    /// The first answer that `accept` takes.
    ///
    /// # Errors
    /// The flag or the unattended proposal is refused, or the input ends.
    pub(super) fn ask<T>(
        self,
        question: &Question<'_>,
        mut accept: impl FnMut(&str) -> Result<T, Failure>,
    ) -> Result<T, Failure> {
        if self == Self::Proposals || question.given.is_some() {
            let answer = question.given.unwrap_or(question.proposal);
            output::remark(&format!("{}: {answer}", question.label));
            return accept(answer);
        }
        output::remark(&format!("\n{}", question.about));
        loop {
            match accept(&prompt(question.label, question.proposal)?) {
                Ok(answer) => return Ok(answer),
                Err(failure) => output::remark(&failure.to_string()),
            }
        }
    }

    /// Asks for yes or no.
    ///
    /// # Errors
    /// The input ends.
    pub(super) fn confirm(self, label: &str, proposal: &'static str) -> Result<bool, Failure> {
        loop {
            let answer = match self {
                Self::Terminal => prompt(label, proposal)?,
                Self::Proposals => return Ok(proposal == "yes"),
            };
            match nearest_switch(&answer) {
                Some(switch) => return Ok(switch == "true"),
                None => output::remark("Answer yes or no."),
            }
        }
    }
}

pub(super) fn abandoned() -> Failure {
    Failure::new(Kind::Failed, "init was abandoned, and nothing was written")
}

/// The terminal bounds the length of the line.
fn prompt(label: &str, proposal: &str) -> Result<String, Failure> {
    io::stderr().write_all(format!("{label} [{proposal}]: ").as_bytes())?;
    loop {
        let mut line = String::new();
        if io::stdin().read_line(&mut line)? == 0 {
            output::remark("");
            return Err(abandoned());
        }
        match line.trim() {
            "" => return Ok(proposal.to_owned()),
            // An arrow key would become part of a path.
            typed if typed.contains(char::is_control) => {
                io::stderr()
                    .write_all(format!("Type it without cursor keys [{proposal}]: ").as_bytes())?;
            }
            typed => return Ok(typed.to_owned()),
        }
    }
}
