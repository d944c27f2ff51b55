//! The queues of a shard.
//!
//! Owns: the way of a queue command to its partition.
//! Never: knows the rules of a queue.
//! Invariants: every command that has a reply gets one.
//! Source: docs/design/queues.md.

use api::queue::QueueError;
use api::{Command, Origin, QueueCommand};
use model::time::Now;

use super::Shard;

impl Shard {
    #[inline(never)]
    pub(super) fn handle_queue_command(&mut self, now: Now, origin: Origin, command: QueueCommand) {
        if command.is_administrative() && !origin.caller.is_broker() {
            let whole = Command::Queue(command.clone());
            if self.is_relayed(&whole) {
                return self.relay(now, origin, whole);
            }
        }
        self.serve_queue_command(now, origin, command);
    }

    pub(super) fn serve_queue_command(&mut self, _: Now, origin: Origin, command: QueueCommand) {
        if let Some(reply) = command.refused(QueueError::Loading) {
            self.reply(origin, reply);
        }
    }
}
