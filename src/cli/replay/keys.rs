//! The keys of a replay on a terminal.
//!
//! Owns: the terminal's mode, and the threads that read keys and signals.
//! Never: changes how output is shown, or takes Ctrl-C from the terminal: it must work while a fetch hangs.
//! Invariants: the terminal is as it was when the verb ends, also by a signal.
//! Source: docs/replay.md#replay.

use std::io::{self, IsTerminal, Read, Write};
use std::sync::mpsc::{self, Receiver, RecvTimeoutError};
use std::thread;
use std::time::Duration;

use rustix::termios::{self, LocalModes, OptionalActions, SpecialCodeIndex, Termios};
use signal_hook::consts::{SIGCONT, SIGHUP, SIGINT, SIGQUIT, SIGTERM};
use signal_hook::iterator::Signals;
use signal_hook::low_level::emulate_default_handler;

/// Keys that wait, and letters of a time.
const TYPED_MAX: usize = 64;
const ESCAPE: u8 = 0x1b;

/// What a key asks for.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Key {
    Space,
    Step,
    /// A time follows: [`Keys::line`].
    Prompt,
    Quit,
}

pub(super) struct Keys {
    typed: Receiver<u8>,
    before: Termios,
}

impl Keys {
    /// `None` unless standard input is a terminal that this process may use.
    pub(super) fn open() -> io::Result<Option<Self>> {
        if !io::stdin().is_terminal() || is_in_background() {
            return Ok(None);
        }
        let before = termios::tcgetattr(io::stdin())?;
        let mut keyed = before.clone();
        keyed
            .local_modes
            .remove(LocalModes::ICANON | LocalModes::ECHO);
        keyed.special_codes[SpecialCodeIndex::VMIN] = 1;
        keyed.special_codes[SpecialCodeIndex::VTIME] = 0;
        let signals = Signals::new([SIGINT, SIGTERM, SIGHUP, SIGQUIT, SIGCONT])?;
        let modes = (before.clone(), keyed.clone());
        thread::Builder::new()
            .name("signals".to_owned())
            .spawn(move || watch(signals, &modes))?;
        let (sender, typed) = mpsc::sync_channel(TYPED_MAX);
        let read = move || {
            let mut bytes = io::stdin().lock().bytes().map_while(Result::ok);
            bytes.try_for_each(|byte| sender.send(byte))
        };
        set(&keyed);
        let keys = Self { typed, before };
        thread::Builder::new().name("keys".to_owned()).spawn(read)?;
        Ok(Some(keys))
    }

    /// The next key within this time. A terminal that is gone ends the replay.
    pub(super) fn wait(&self, time: Duration) -> Option<Key> {
        match self.typed.recv_timeout(time) {
            Ok(b' ') => Some(Key::Space),
            Ok(b's') => Some(Key::Step),
            Ok(b'@') => Some(Key::Prompt),
            Ok(b'q') | Err(RecvTimeoutError::Disconnected) => Some(Key::Quit),
            Ok(_) | Err(RecvTimeoutError::Timeout) => None,
        }
    }

    /// What is typed up to Enter; `None` after Escape, or if it is nothing.
    pub(super) fn line(&self) -> Option<String> {
        let mut text = String::new();
        echo(b"seek to @");
        loop {
            match self.typed.recv().unwrap_or(ESCAPE) {
                end @ (b'\n' | b'\r' | ESCAPE) => {
                    echo(b"\n");
                    return Some(text).filter(|text| end != ESCAPE && !text.is_empty());
                }
                0x08 | 0x7f => echo(text.pop().map_or(b"", |_| b"\x08 \x08")),
                letter if letter.is_ascii_graphic() && text.len() < TYPED_MAX => {
                    text.push(letter.into());
                    echo(&[letter]);
                }
                _ => {}
            }
        }
    }
}

impl Drop for Keys {
    fn drop(&mut self) {
        set(&self.before);
    }
}

fn watch(mut signals: Signals, (before, keyed): &(Termios, Termios)) {
    for signal in signals.forever() {
        if signal == SIGCONT {
            // The shell has had the terminal since Ctrl-Z.
            set(keyed);
        } else {
            set(before);
            drop(emulate_default_handler(signal));
        }
    }
}

/// The kernel stops a background job that touches its terminal.
fn is_in_background() -> bool {
    termios::tcgetpgrp(io::stdin()).is_ok_and(|group| group != rustix::process::getpgrp())
}

fn set(mode: &Termios) {
    if !is_in_background() {
        // The terminal may be gone.
        termios::tcsetattr(io::stdin(), OptionalActions::Now, mode).ok();
    }
}

fn echo(bytes: &[u8]) {
    drop(io::stderr().write_all(bytes));
}
