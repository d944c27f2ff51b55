//! `rapidmq replay`: topics once more, in their recorded order and pace.
//!
//! Owns: the verb, and the fetches and waits of [`model::replay::Replay`].
//! Never: decides an order or a time; joins or moves a group.
//! Invariants: standard output carries only records. What is due has left before the verb waits or fetches.
//! Source: docs/replay.md#replay, ADR-0059.

mod keys;
mod sink;

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use api::partition::Isolation;
use clap::Args;
use kafka_wire::metadata_response::MetadataResponseTopic;
use model::filter::Filter;
use model::ids::PartitionId;
use model::limits::replay::COMMAND_BYTES;
use model::offset::Offset;
use model::replay::{Piece, Plan, Source, Speed, Step, Want};
use model::time::Instant;
use model::time::words::date_text;

use super::client::{Cluster, Creates};
use super::failure::{Failure, Kind};
use super::offsets::{Bound, Locator, Place, bound_of, place};
use super::records::{self, ReadRecord, Wanted};
use super::{Remote, clock, output};
use keys::{Key, Keys};
use sink::Sink;

/// The pause of a live replay that found nothing new.
const IDLE_PAUSE: Duration = Duration::from_millis(25);
/// How often a live replay looks for new partitions; also the longest single wait.
const LOOK_PAUSE: Duration = Duration::from_secs(1);
/// Silence after which connections are made anew. A broker closes idle ones, and a gap may last for hours.
const SILENCE_MAX: Duration = Duration::from_secs(30);

#[derive(Debug, Args)]
#[command(
    after_help = "On a terminal: space pauses and resumes, s steps by one record, @TIME and Enter seeks, q ends."
)]
pub(crate) struct Replay {
    /// Topics. Records come in the order of time, topic, partition and offset.
    #[arg(required = true)]
    topics: Vec<String>,
    /// Where history begins: start, 42, -10, +5, @-2h, @2026-11-20T10:00, 09:30 (UTC), group:NAME.
    #[arg(
        long,
        default_value = "start",
        allow_hyphen_values = true,
        value_name = "PLACE"
    )]
    from: String,
    /// Where it ends, in the same forms.
    #[arg(
        long,
        default_value = "end",
        allow_hyphen_values = true,
        value_name = "PLACE"
    )]
    to: String,
    /// What the original gaps are divided by, such as 10 or 0.5; max does not wait.
    #[arg(long, default_value = "1")]
    speed: String,
    /// Only records that match a filter, such as 'header.region == "eu" && value.px > 100'.
    #[arg(long = "where", allow_hyphen_values = true, value_name = "FILTER")]
    filter: Option<String>,
    /// Write copies to this topic instead of printing. Each has the header rmq-replayed-from.
    #[arg(long, value_name = "TOPIC")]
    into: Option<String>,
    /// Give copies the timestamps of their originals. Retention may then remove them at once.
    #[arg(long, requires = "into")]
    keep_timestamps: bool,
    /// After the history, go on with new records.
    #[arg(long)]
    then_live: bool,
    /// Begin with a pause; needs a terminal.
    #[arg(long)]
    paused: bool,
    /// Stop after this many records.
    #[arg(short, long)]
    number: Option<u64>,
    /// How to print a record: %t %p %o %k %v %T %h.
    #[arg(short, long, default_value = r"%v\n", conflicts_with = "into")]
    format: String,
    #[command(flatten)]
    remote: Remote,
}

/// Connections that are made anew after a long silence.
struct Link {
    cluster: Cluster,
    used: std::time::Instant,
}

struct Player<'a> {
    machine: model::replay::Replay<ReadRecord>,
    link: Link,
    topics: BTreeMap<&'a str, MetadataResponseTopic>,
    filter: Option<Filter>,
    keys: Option<Keys>,
    began: std::time::Instant,
    /// When it last looked for new partitions.
    looked: Instant,
}

/// Runs the verb.
///
/// # Errors
/// An argument is wrong, or the broker refused a request or cannot be reached.
pub(crate) fn run(args: &Replay) -> Result<(), Failure> {
    let from = place(&args.from, None)?;
    let to = from.parse_end(&args.to, None, clock::wall_ms());
    let to = to.map_or_else(|| place(&args.to, None), Ok)?;
    let plan = Plan {
        speed: Speed::parse(&args.speed).ok_or_else(|| {
            Failure::new(Kind::Usage, format!("`{}` is not a speed", args.speed))
                .fix(format!("use {}", Speed::FORMS))
        })?,
        is_then_live: args.then_live,
        budget_bytes: COMMAND_BYTES,
        time_ms: None,
    };
    // The next command, typed ahead during a plain copy, must not pause or end it.
    let is_steered = args.paused || args.into.is_none() || args.speed != "max";
    let filter = args.filter.as_deref().map(records::filter).transpose()?;
    let (mut sink, mut link) = (Sink::open(args)?, Link::open(&args.remote)?);
    let mut topics = BTreeMap::new();
    for name in &args.topics {
        topics.insert(name.as_str(), link.get()?.topic(name, Creates::Nothing)?);
    }
    let mut player = Player {
        machine: model::replay::Replay::new(sources(link.get()?, &topics, (&from, &to))?, plan),
        link,
        topics,
        filter,
        keys: if is_steered { Keys::open()? } else { None },
        began: clock::now(),
        looked: Instant::ZERO,
    };
    if args.paused && player.keys.is_none() {
        return Err(Failure::new(
            Kind::Usage,
            "only a key ends a pause, and standard input is no terminal",
        )
        .fix("leave --paused out"));
    }
    if args.paused {
        player.obey(&Key::Space)?;
    }
    let is_whole = player.play(&mut sink, args.number.unwrap_or(u64::MAX))?;
    sink.finish()?;
    if !is_whole && args.into.is_some() && !args.then_live {
        return Err(Failure::new(Kind::Failed, "the key q ended the copy early")
            .fix("empty the target, and replay again"));
    }
    Ok(())
}

/// The history of every partition. It ends before open transactions, so it is the same in every run.
fn sources(
    cluster: &mut Cluster,
    topics: &BTreeMap<&str, MetadataResponseTopic>,
    (from, to): (&Place, &Place),
) -> Result<Vec<Source>, Failure> {
    let mut sources = Vec::new();
    for (name, topic) in topics {
        let from = Locator::new(cluster, topic, from, Isolation::ReadCommitted)?;
        let to = Locator::new(cluster, topic, to, Isolation::ReadCommitted)?;
        for partition in topic.partitions.iter().map(|one| one.partition_index) {
            let to = to.locate_inside(cluster, partition)?;
            let stable = bound_of(cluster, topic, partition, Bound::Stable)?;
            if stable < to {
                output::remark(&format!(
                    "note: the history of {name}/{partition} ends at {stable}, where a transaction is open"
                ));
            }
            sources.push(Source {
                topic: Arc::from(*name),
                partition: PartitionId::new(partition.cast_unsigned()),
                from: offset(from.locate_inside(cluster, partition)?),
                to: offset(to.min(stable)),
            });
        }
    }
    Ok(sources)
}

fn offset(wire: i64) -> Offset {
    Offset::from_wire(wire).unwrap_or(Offset::ZERO)
}

impl Player<'_> {
    /// Returns `false` if a key has ended the replay.
    fn play(&mut self, sink: &mut Sink, mut left: u64) -> Result<bool, Failure> {
        while left > 0 {
            let now = self.now();
            let step = self.machine.poll(now);
            if step != Step::Ready {
                sink.flush()?;
            }
            let pause = match step {
                Step::Wait(due) => due.since(self.now()).min(LOOK_PAUSE),
                Step::Paused => LOOK_PAUSE,
                Step::Idle => IDLE_PAUSE,
                Step::Ready | Step::Read(_) | Step::Live | Step::End => Duration::ZERO,
            };
            match step {
                Step::Ready => {
                    let taken = self.machine.take(now);
                    taken.map_or(Ok(()), |(topic, record)| sink.push(topic, record))?;
                    left -= 1;
                }
                Step::Read(want) => self.read(&want)?,
                Step::Live => {
                    // The connection for metadata was silent during all of the history.
                    self.link.cluster.renew()?;
                    output::remark("history is over; new records follow");
                }
                Step::End => break,
                Step::Wait(_) | Step::Paused | Step::Idle => {}
            }
            match self.keys.as_ref().map(|keys| keys.wait(pause)) {
                Some(Some(Key::Quit)) => return Ok(false),
                Some(Some(key)) => sink.flush().and_then(|()| self.obey(&key))?,
                Some(None) => {}
                None => clock::pause(pause),
            }
        }
        Ok(true)
    }

    fn now(&self) -> Instant {
        Instant::ZERO.after(clock::now() - self.began)
    }

    fn read(&mut self, want: &Want) -> Result<(), Failure> {
        let (topic, cluster) = (&self.topics[&*want.topic], self.link.get()?);
        let wanted = Wanted {
            partition: want.partition.get().cast_signed(),
            offset: want.from.to_wire(),
            wait_ms: 0,
            bytes_max: want.fetch_bytes.try_into().unwrap_or(i32::MAX),
            isolation: Isolation::ReadCommitted,
        };
        let piece = match records::fetch_piece(cluster, topic, wanted) {
            Ok(piece) => piece,
            Err(failure) if matches!(failure.kind(), Kind::Unavailable | Kind::TimedOut) => {
                return Err(failure);
            }
            Err(failure) => match bound_of(cluster, topic, wanted.partition, Bound::Start) {
                Ok(start) if start > wanted.offset => {
                    let place = format!(
                        "{}/{}@{}..{}",
                        want.topic,
                        want.partition,
                        want.from,
                        start - 1
                    );
                    output::remark(&format!("note: {place} was removed before it was read"));
                    Piece::gone(offset(start))
                }
                _ => return Err(failure),
            },
        };
        let opened = want.open(&piece, |record, batch| {
            let kept = records::chosen((wanted.partition, batch), record, self.filter.as_ref())?;
            let bytes = record.raw.len() + size_of_val(kept.headers.as_slice());
            Some((kept, bytes))
        });
        let handled = self
            .machine
            .handle_opened(self.now(), opened.map_err(records::damaged)?);
        handled.map_err(|stalled| {
            Failure::new(Kind::Unavailable, stalled.to_string())
                .fix("`rapidmq topic describe` shows whether its replicas are in sync")
        })?;
        self.grow()
    }

    /// Takes in the partitions that the topics have got since the start.
    fn grow(&mut self) -> Result<(), Failure> {
        let now = self.now();
        if !self.machine.is_live() || now.since(self.looked) < LOOK_PAUSE {
            return Ok(());
        }
        self.looked = now;
        for (name, known) in &mut self.topics {
            let topic = self.link.get()?.topic(name, Creates::Nothing)?;
            if topic.topic_id == known.topic_id && topic.partitions.len() > known.partitions.len() {
                self.machine
                    .grow(name, topic.partitions.len().try_into().unwrap_or(0));
                *known = topic;
            }
        }
        Ok(())
    }

    fn obey(&mut self, key: &Key) -> Result<(), Failure> {
        let now = self.now();
        match key {
            Key::Space if self.machine.is_paused() => self.machine.resume(now),
            Key::Space => {
                self.machine.pause(now);
                let time = self
                    .machine
                    .time_ms()
                    .map(|ms| format!(" at {}", date_text(ms)));
                let time = time.unwrap_or_default();
                output::remark(&format!(
                    "paused{time}: space resumes, s steps, @TIME seeks, q ends"
                ));
            }
            Key::Step => self.machine.step(now),
            Key::Prompt => self.prompt(now)?,
            Key::Quit => {}
        }
        Ok(())
    }

    /// Asks for a time. The replay stands meanwhile, because records would run through what is being typed.
    fn prompt(&mut self, now: Instant) -> Result<(), Failure> {
        let was_paused = self.machine.is_paused();
        self.machine.pause(now);
        let typed = self.keys.as_ref().and_then(Keys::line);
        match typed.map(|text| place(&format!("@{text}"), None)) {
            Some(Ok(place)) => self.seek(&place)?,
            Some(Err(failure)) => output::remark(&failure.to_string()),
            None => {}
        }
        if !was_paused {
            self.machine.resume(self.now());
        }
        Ok(())
    }

    fn seek(&mut self, place: &Place) -> Result<(), Failure> {
        let (cluster, mut offsets) = (self.link.get()?, Vec::new());
        for (topic, partition, _) in self.machine.positions() {
            let locator = Locator::new(
                cluster,
                &self.topics[topic],
                place,
                Isolation::ReadCommitted,
            )?;
            offsets.push(offset(
                locator.locate(cluster, partition.get().cast_signed())?,
            ));
        }
        self.machine.seek(&offsets);
        Ok(())
    }
}

impl Link {
    fn open(remote: &Remote) -> Result<Self, Failure> {
        Ok(Self {
            cluster: remote.open()?,
            used: clock::now(),
        })
    }

    fn get(&mut self) -> Result<&mut Cluster, Failure> {
        if clock::now() - self.used > SILENCE_MAX {
            self.cluster.renew()?;
        }
        self.used = clock::now();
        Ok(&mut self.cluster)
    }
}
