//! A request whose commands depend on the replies to earlier ones.
//!
//! Owns: the running stage, and the bound on its unanswered commands.
//! Never: knows what a command means.
//! Invariants: a stage gets one reply for each of its commands, in their order.
//! Source: docs/design/kafka.md#share-groups.

use api::{Command, QueueReply, Reply, SessionError};

use crate::gather::{self, Call, Gather, Response, Step};

/// Unanswered commands of one request. They may go to other brokers, whose links carry a bounded number.
const UNANSWERED_MAX: usize = 64;

type Then = Box<dyn FnOnce(&mut Call<'_>, Vec<Reply>) -> Result<Next, SessionError>>;

/// What follows a stage.
pub(super) enum Next {
    Respond(Response),
    Ask(Stage),
}

/// Commands, and what is done with their replies.
pub(super) struct Stage {
    commands: std::vec::IntoIter<Command>,
    replies: Vec<Option<Reply>>,
    unanswered: usize,
    then: Option<Then>,
}

impl Stage {
    pub(super) fn new<F>(commands: Vec<Command>, then: F) -> Self
    where
        F: FnOnce(&mut Call<'_>, Vec<Reply>) -> Result<Next, SessionError> + 'static,
    {
        Self {
            replies: Vec::with_capacity(commands.len()),
            commands: commands.into_iter(),
            unanswered: 0,
            then: Some(Box::new(then)),
        }
    }

    /// Runs it when no other long request of the connection runs.
    pub(super) fn in_turn(self) -> Step {
        Step::Poll(Box::new(self))
    }

    fn advance(&mut self, call: &mut Call<'_>) -> Result<Option<Response>, SessionError> {
        loop {
            for command in self
                .commands
                .by_ref()
                .take(UNANSWERED_MAX - self.unanswered)
            {
                call.send(
                    u32::try_from(self.replies.len()).unwrap_or(u32::MAX),
                    command,
                );
                self.replies.push(None);
                self.unanswered += 1;
            }
            if self.unanswered > 0 {
                return Ok(None);
            }
            let then = self.then.take().ok_or_else(|| call.unexpected())?;
            match then(call, self.replies.drain(..).flatten().collect())? {
                Next::Respond(response) => return Ok(Some(response)),
                Next::Ask(stage) => *self = stage,
            }
        }
    }
}

impl Gather for Stage {
    fn begin(&mut self, call: &mut Call<'_>) -> Result<Option<Response>, SessionError> {
        self.advance(call)
    }

    fn handle_reply(
        &mut self,
        call: &mut Call<'_>,
        index: u32,
        mut reply: Reply,
    ) -> Result<Option<Response>, SessionError> {
        let Some(place @ None) = gather::at_index(&mut self.replies, index) else {
            return Err(call.unexpected());
        };
        // No response shows these, and each queue may have thousands.
        if let Reply::Queue(QueueReply::Described(Ok(Some(view)))) = &mut reply {
            view.finished = Vec::new();
        }
        *place = Some(reply);
        self.unanswered -= 1;
        self.advance(call)
    }
}
