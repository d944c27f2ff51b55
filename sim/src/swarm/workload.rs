//! The clients of a cluster, and the checks of what each is told.
//!
//! Owns: the pace of each client, and the comparison of its results with the ground truth.
//! Never: excuses a loss, except with `acks=1`, after an unclean election, or on a deleted topic.
//! Invariants: a result is judged in the step in which it arrives.
//! Source: docs/design/testing.md#checked-properties (S1, S6, S7, S19 to S21).

use model::ids::TopicId;
use model::time::Instant;

use super::classic::Classic;
use super::fleet::Fleet;
use super::library::{Library, Port};
use super::net::{Event, Packet, RACKS, Socket};
use super::notes::Rare;
use super::operator::{Chore, Operator};
use super::plan::pick;
use super::truth::{JOBS, LATER, PRICES, SCRATCH, TRIMMED};
use super::worker::Worker;
use crate::client::{Pinned, Producer, Reader, Wanted, Writes};
use crate::committer::Committer;
use crate::member::Team;
use crate::network::Network;
use crate::table::Table;
use crate::transactor::Transactor;

/// What the clients are asked to do.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Pace {
    /// Work with pauses of up to this many microseconds.
    Every(u64),
    /// Finish the work that was begun.
    Drain,
    /// Read the results back.
    Verify,
}

#[derive(Debug)]
pub(super) enum Role {
    Writer(Writer),
    Consumer(Consumer),
    Committer(Committer),
    Transactor(Transactor),
    Table(Table),
    /// One member of a group whose coordinator assigns.
    Team(Team),
    Classic(Classic),
    Worker(Worker),
    Operator(Operator),
    /// Asks for the end of a partition again and again.
    Gauge(Operator),
    /// Lists, cancels and deletes delayed records.
    Clerk,
}

#[derive(Debug)]
pub(super) struct Writer {
    pub(super) topic: &'static str,
    pub(super) settings: Pinned,
    producer: Option<Producer>,
    topic_id: Option<TopicId>,
    pub(super) acknowledged_at: Instant,
}

#[derive(Debug)]
pub(super) struct Consumer {
    pub(super) topic: &'static str,
    pub(super) partition: i32,
    pub(super) reader: Reader,
    has_started_over: bool,
}

#[derive(Debug)]
pub(super) struct Client {
    pub(super) role: Role,
    library: Library,
    next_turn: Instant,
    wake_at: Option<Instant>,
}

impl Client {
    pub(super) fn new(number: usize, role: Role) -> Self {
        let mut library = Library::new(number);
        library.has_late_requests = matches!(role, Role::Writer(_));
        Self {
            role,
            library,
            next_turn: Instant::ZERO,
            wake_at: None,
        }
    }

    /// Gives the client a turn within a millisecond.
    pub(super) fn rouse(&mut self, fleet: &mut Fleet) {
        Port {
            library: &mut self.library,
            fleet,
        }
        .hurry();
        self.next_turn = fleet.net.within_us(1_000);
        self.arm(fleet);
    }

    pub(super) fn run(&mut self, fleet: &mut Fleet, pace: Pace, packet: Option<(Socket, Packet)>) {
        let now = fleet.net.now();
        if packet.is_none() && self.wake_at.take_if(|due| *due <= now).is_none() {
            return;
        }
        let mut writes = Writes::Nothing;
        if self.next_turn <= now {
            let pause_us = if let Pace::Every(us) = pace {
                us
            } else {
                50_000
            };
            self.next_turn = fleet.net.within_us(pause_us);
            if matches!(pace, Pace::Every(_)) {
                writes = Writes::More;
            }
        }
        let mut port = Port {
            library: &mut self.library,
            fleet,
        };
        port.handle(packet);
        if let Err(finding) = self.role.work(&mut port, pace, writes) {
            port.fleet
                .notes
                .finding
                .get_or_insert(format!("{finding} ({})", port.library.address));
        }
        port.flush();
        self.arm(fleet);
    }

    fn arm(&mut self, fleet: &mut Fleet) {
        let due = self
            .library
            .poll_timeout()
            .map_or(self.next_turn, |due| due.min(self.next_turn));
        if self.wake_at.is_none_or(|armed| armed > due) {
            self.wake_at = Some(due);
            fleet
                .net
                .events
                .push(due, Event::Wake(self.library.address));
        }
    }
}

impl Role {
    pub(super) fn writer(topic: &'static str, partition: i32, acks: i16) -> Self {
        let settings = Pinned {
            partition,
            acks,
            timeout_ms: 0,
        };
        Self::Writer(Writer {
            topic,
            settings,
            producer: None,
            topic_id: None,
            acknowledged_at: Instant::ZERO,
        })
    }

    pub(super) fn consumer(topic: &'static str, partition: i32) -> Self {
        Self::Consumer(Consumer {
            topic,
            partition,
            reader: Reader::new(topic, partition, Wanted::Committed),
            has_started_over: false,
        })
    }

    pub(super) fn is_done(&self, pace: Pace) -> bool {
        match self {
            Self::Writer(writer) => writer.producer.as_ref().is_none_or(Producer::is_idle),
            Self::Consumer(consumer) => {
                pace != Pace::Verify || (consumer.has_started_over && consumer.reader.is_done())
            }
            Self::Committer(committer) => committer.is_done(),
            Self::Transactor(transactor) if pace == Pace::Verify => transactor.is_done(),
            Self::Transactor(transactor) => transactor.is_idle(),
            Self::Table(table) => table.is_idle(),
            Self::Team(_) | Self::Worker(_) | Self::Clerk => true,
            Self::Classic(member) => member.reading().is_some(),
            Self::Operator(operator) | Self::Gauge(operator) => operator.chores.is_empty(),
        }
    }

    fn work(&mut self, port: &mut Port<'_>, pace: Pace, writes: Writes) -> Result<(), String> {
        let (property, finding) = match self {
            Self::Writer(writer) => return writer.work(port, writes),
            Self::Consumer(consumer) => return consumer.work(port, pace, writes),
            Self::Classic(member) => return member.work(port, writes),
            Self::Worker(worker) => return worker.work(port, pace),
            Self::Operator(operator) => return operator.work(port),
            Self::Gauge(operator) => {
                if writes == Writes::More && operator.chores.is_empty() {
                    operator.chores.push_back(Chore::ListEnd);
                }
                return operator.work(port);
            }
            Self::Clerk => {
                if writes == Writes::More {
                    port.fleet.ask_about_delays();
                }
                return Ok(());
            }
            Self::Committer(committer) => {
                // After a failure it reads its offsets first, because a new commit would cover a lost one.
                committer.fetch(port);
                if port.library.is_retrying() {
                    committer.doubt();
                    committer.fetch(port);
                } else if writes == Writes::More && committer.is_done() {
                    committer.commit(port);
                }
                ("S21 a group's offsets are wrong", committer.finding())
            }
            Self::Transactor(transactor) => {
                match pace {
                    Pace::Verify => transactor.fetch(port),
                    Pace::Every(_) | Pace::Drain => transactor.work(port, writes),
                }
                ("S20 a transaction is refused", transactor.finding())
            }
            Self::Table(table) => {
                table.work(port, writes);
                return Ok(());
            }
            Self::Team(team) => {
                team.work(port, writes);
                ("S21 a member is refused", team.finding())
            }
        };
        finding.map_or(Ok(()), |finding| Err(format!("{property}: {finding}")))
    }
}

impl Writer {
    fn work(&mut self, port: &mut Port<'_>, writes: Writes) -> Result<(), String> {
        let topic_id = port
            .fleet
            .truth
            .image
            .topic_by_name(self.topic)
            .map(|topic| topic.id);
        if std::mem::replace(&mut self.topic_id, topic_id) != topic_id {
            self.producer = None;
            port.restart();
        }
        if topic_id.is_none() {
            return Ok(());
        }
        let producer = self.producer.get_or_insert_with(|| {
            let name = u32::try_from(port.prng().below(1 << 32)).unwrap_or(0);
            self.settings.timeout_ms = pick(port.prng(), &[300, 30_000]);
            Producer::pinned(name, self.topic, self.settings)
        });
        producer.work(port, writes);
        if self.topic == SCRATCH && port.library.is_retrying() {
            // The epochs of a topic with the same name start again.
            port.forget_epochs();
        }
        let now = port.now().instant;
        let Some(partition) = port.fleet.truth.find(self.topic, self.settings.partition) else {
            return Ok(());
        };
        let is_promised =
            self.settings.acks == -1 && self.topic != SCRATCH && !partition.has_lost();
        for ((_, offset), value) in producer.take_acknowledged() {
            self.acknowledged_at = now;
            let offset = offset.cast_unsigned();
            if is_promised && offset >= partition.committed() {
                return Err(format!(
                    "S1 an uncommitted record is acknowledged: {offset} of {partition}"
                ));
            }
            if is_promised && let Err(property) = partition.history.witness(offset, &value) {
                return Err(format!(
                    "{property}: {offset} is acknowledged in {partition}"
                ));
            }
        }
        if let Some(finding) = producer.finding() {
            return Err(format!("H a producer fails: {finding} in {partition}"));
        }
        if producer.is_out_of_order() {
            if is_promised {
                return Err(format!(
                    "S19 a leader has lost a producer's sequence: {partition}"
                ));
            }
            self.producer = None;
        }
        Ok(())
    }
}

impl Consumer {
    fn start_over(&mut self, port: &mut Port<'_>, pace: Pace, start: u64) {
        let rack = pick(port.prng(), &RACKS);
        // A follower's watermark may be behind, so only the leader can tell that everything was read.
        let is_near = pace != Pace::Verify && port.prng().chance(1, 2);
        let reader = Reader::new(self.topic, self.partition, Wanted::Committed);
        self.reader = reader
            .at(start.cast_signed())
            .within(if is_near { rack } else { "" });
    }

    fn work(&mut self, port: &mut Port<'_>, pace: Pace, writes: Writes) -> Result<(), String> {
        let Some(start) = port
            .fleet
            .truth
            .find(self.topic, self.partition)
            .map(|partition| partition.start)
        else {
            return Ok(());
        };
        let starts_over =
            pace == Pace::Verify && !std::mem::replace(&mut self.has_started_over, true);
        // Old records come from the disk, where they may have rotted.
        if starts_over
            || self.reader.is_out_of_range()
            || (writes == Writes::More && port.prng().chance(1, 30))
        {
            self.start_over(port, pace, start);
        }
        if writes == Writes::More || (pace != Pace::Verify && !self.reader.is_done()) {
            self.reader.resume();
        }
        let (from, known) = (
            self.reader.position().cast_unsigned(),
            self.reader.records().len(),
        );
        self.reader.work(port);
        let Some(partition) = port.fleet.truth.find(self.topic, self.partition) else {
            return Ok(());
        };
        let may_be_out_of_range =
            [TRIMMED, JOBS, LATER].contains(&self.topic) || partition.has_lost();
        if let Some(finding) = self
            .reader
            .finding()
            .filter(|_| !(may_be_out_of_range && self.reader.is_out_of_range()))
        {
            return Err(format!("H a consumer fails: {finding} in {partition}"));
        }
        let upto = self.reader.position().cast_unsigned();
        if partition.has_lost() || upto == from {
            return Ok(());
        }
        let leader = partition.record.leader.map(|id| id.get().cast_signed());
        if self
            .reader
            .referred()
            .is_some_and(|broker| Some(broker) != leader)
        {
            port.fleet.notes.reached.insert(Rare::ReadNear);
        }
        let stable = partition
            .history
            .first_undecided()
            .unwrap_or(partition.committed());
        let (history, read) = (&mut partition.history, &self.reader.records()[known..]);
        let judged = read
            .iter()
            .try_for_each(|(offset, value)| match offset.cast_unsigned() {
                offset if offset >= stable => Err("S6 an uncommitted record is delivered"),
                offset if history.is_parked(offset) => Err("S33 a hidden record is delivered"),
                offset if history.is_hidden(offset) => Err("S20 an aborted record is delivered"),
                offset => history.witness(offset, value),
            });
        let expected = history
            .values
            .range(from..upto)
            .filter(|(offset, _)| !history.is_hidden(**offset));
        let skipped = (self.topic != PRICES && expected.count() != read.len())
            .then_some("S8 a consumer skips or repeats records");
        judged.err().or(skipped).map_or(Ok(()), |property| {
            Err(format!("{property}: {from}..{upto} of {partition}"))
        })
    }
}
