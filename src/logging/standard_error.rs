//! Standard error as the log uses it.
//!
//! Owns: writing to its descriptor without the lock of `std::io::stderr`, which a blocked write
//! would hold against other threads.
//! Never: drops a line because its reader is slow; has a descriptor of its own: a log service gives
//! a socket, and all sockets but the standard ones are shut down when the process must end.
//! Invariants: none.
//! Source: write(2), pipe(7).

use std::io::{self, Write};

use rustix::event::{PollFd, PollFlags, poll};
use rustix::io::Errno;

#[derive(Debug)]
pub(super) struct StandardError;

impl Write for StandardError {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        let output = io::stderr();
        loop {
            match rustix::io::write(&output, bytes) {
                // The inherited descriptor is non-blocking. It is shared, so its mode must not
                // change.
                Err(Errno::AGAIN) => {
                    poll(&mut [PollFd::new(&output, PollFlags::OUT)], None)?;
                }
                outcome => return Ok(outcome?),
            }
        }
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}
