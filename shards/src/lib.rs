//! The shell of the data cores: one ring, one pump and one machine per core.
//!
//! Owns: sockets, direct-I/O files, the mesh between cores, clocks and threads of the data path.
//! Never: knows a protocol or decides anything a client could observe, except when (A2).
//! Invariants: a core's state is touched by its own thread only; buffers handed to the kernel stay
//! owned by the ring until their completion.
//! Source: docs/design/runtime.md#threads, docs/design/runtime.md#contracts, ARCHITECTURE.md#produce;
//! docs/design/runtime.md#the-pump; ADR-0001, ADR-0002, ADR-0009.

#[cfg(test)]
#[macro_use]
mod on_both_drivers;

mod buffer;
mod clock;
pub mod disk;
mod faults;
mod guest;
mod links;
mod machine;
mod mailbox;
mod mesh;
mod net;
mod pump;
mod ring;
mod start;
mod waker;
mod watchdog;

pub use clock::{read_now, read_wall};
pub use disk::fs::open_for_check;
pub use guest::Guest;
pub use machine::{Limit, MachineError, claim_open_files};
pub use net::farewell::shut_sockets_down;
pub use net::listener::{Door, ListenError, Listeners};
pub use pump::{Machine, Report};
pub use ring::{Driver, Rings};
pub use start::{Birth, BirthFn, CoreConfig, Running, StartConfig, StartError, start};
pub use watchdog::FatalFn;
