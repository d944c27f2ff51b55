//! `POST /v1/dead-letters/{topic}/replay`.
//!
//! Owns: the fate of each dead letter: back into its queue, a copy, or nothing.
//! Never: acts for a dead letter with rights that the caller lacks; appends to a source topic without being told to.
//! Invariants: a dead letter is closed only after its replay is durable, so a failure may repeat a replay but loses none.
//! Source: docs/design/gateway.md#dead-letters.

use std::collections::{BTreeMap, BTreeSet};
use std::time::{Duration, Instant};

use api::Problem;
use api::access::{Operation, Resource};
use api::error::ReadError;
use api::metadata::{ConfigResource, TopicView};
use api::partition::{Acks, Fetched};
use api::problem::{BAD_BODY, CONTRADICTION, NO_ANSWER};
use api::queue::{QueueCommand, QueueReply, Requeued};
use crypto::signature::sha256;
use model::batch::{Batches, Records};
use model::ids::PartitionId;
use model::limits::http::RECORDS_MAX;
use model::offset::Offset;
use model::partitioner::partition_for;
use serde::Deserialize;
use serde_json::value::RawValue;
use tokio::task::spawn_blocking;

use super::letter::{Letter, Origin};
use super::scan::{Scan, Use};
use super::{Tally, close, find, note};
use crate::answer::Answer;
use crate::ask::Ask;
use crate::queues::{self, MEMORY};
use crate::records::{self, Ready, UNPACKED_BYTES_MAX};
use crate::topics::{self, is_dry_run};
use crate::{clock, configs};

/// Bytes of one read of a source. Dead letters are often far apart there.
const SOURCE_BYTES: u32 = 64 << 10;
/// Bytes of the copies in one batch, far below the usual `max.message.bytes`.
const BATCH_BYTES: usize = 128 << 10;
/// How long a request compares dead letters with their sources.
const COMPARE_TIME_MAX: Duration = Duration::from_secs(30);

const UNFINISHED: &str = "their records are still in the queue";
const GONE: &str =
    "their records cannot go back into the queue; a replay with `append` or `to` copies them";
const COMPACTED: &str = "their topic is compacted, so a copy could replace a newer value of its key; `to` copies them anyway";

#[derive(Debug, Default, Deserialize)]
#[serde(deny_unknown_fields)]
struct Wish {
    /// Copies go to this topic, and nothing is put back.
    to: Option<String>,
    /// The value of the copy.
    value: Option<Box<RawValue>>,
    /// Records that cannot be put back are appended to their source topic.
    #[serde(default)]
    append: bool,
}

#[derive(Clone, Debug, PartialEq, Eq)]
enum Fate {
    PutBack,
    Copy(String),
    Skip(String),
}

/// What a source has at an offset.
#[derive(Debug)]
enum Original {
    Gone,
    /// It lies behind an open transaction.
    Unseen,
    Seen(Digest),
}

type Digest = [String; 2];

/// The plan of one request.
struct Planner<'a> {
    ask: &'a Ask,
    wish: Wish,
    /// Whether a group has a queue on a partition.
    queues: BTreeMap<(String, String, PartitionId), bool>,
    /// Whether a source topic is compacted.
    compacted: BTreeMap<String, bool>,
    /// The records of the last read of a source.
    read: (String, PartitionId, BTreeMap<Offset, Digest>),
    deadline: Instant,
}

/// Replays dead letters, or shows the plan.
///
/// # Errors
/// The request is wrong, a right on the dead letters or on `to` is missing, or a leader does not answer.
pub(crate) async fn replay(ask: Ask) -> Result<Answer, Problem> {
    let topic = find(&ask)?;
    ask.visitor
        .require(Operation::Read, Resource::Group(MEMORY))?;
    let wish: Wish = match ask.body.trim_ascii().first() {
        None => Wish::default(),
        // The parser would take a list for the fields in their order.
        Some(b'[') => return Err(Problem::new(BAD_BODY, "the body is a list, not an object")),
        Some(_) => ask.body_as()?,
    };
    let (value, is_dry_run) = (wish.check(&ask)?, is_dry_run(&ask.query)?);
    let mut scanned = Scan::read(&ask, Use::Replay)?
        .run(&ask, &topic, RECORDS_MAX)
        .await?;
    let mut planner = Planner {
        ask: &ask,
        wish,
        queues: BTreeMap::new(),
        compacted: BTreeMap::new(),
        read: (String::new(), PartitionId::new(0), BTreeMap::new()),
        deadline: clock::now() + COMPARE_TIME_MAX,
    };
    let mut plan = Vec::new();
    for mut letter in std::mem::take(&mut scanned.letters) {
        if let Some((copy, value)) = letter.copy.as_mut().zip(value.as_ref()) {
            copy.value = Some(value.clone());
        }
        let fate = Box::pin(planner.fate(&letter)).await?;
        plan.push((letter, fate));
    }
    let replayed = plan
        .iter()
        .filter(|(_, fate)| !matches!(fate, Fate::Skip(_)));
    scanned.check_room(replayed.map(|(letter, _)| letter))?;
    if !is_dry_run && plan.iter().any(|(_, fate)| !matches!(fate, Fate::Skip(_))) {
        note(&ask, "replayed");
        Box::pin(put_back(&planner, &topic, &mut plan)).await?;
        Box::pin(append(&ask, &topic, &mut plan)).await?;
    }
    let mut tally = Tally::default();
    for (letter, fate) in &plan {
        match fate {
            Fate::PutBack => tally.add(
                letter,
                "put_back",
                "go back into this queue only".to_owned(),
            ),
            Fate::Copy(to) => tally.add(
                letter,
                "copied",
                format!("are appended to {to}, for all its readers"),
            ),
            Fate::Skip(why) => tally.add(letter, "skipped", format!("stay open: {why}")),
        }
    }
    Ok(tally.answer(&["put_back", "copied", "skipped"], &scanned))
}

impl Wish {
    /// Refuses a wish that no dead letter could fulfil; gives the new value.
    fn check(&self, ask: &Ask) -> Result<Option<Vec<u8>>, Problem> {
        if let Some(to) = &self.to {
            ask.visitor.require(Operation::Write, Resource::Topic(to))?;
            topics::find(&ask.visitor, to)?;
            if to == ask.name(0) {
                return Err(Problem::new(
                    CONTRADICTION,
                    "`to` is the topic of the dead letters",
                ));
            }
        }
        let Some(value) = &self.value else {
            return Ok(None);
        };
        if ask
            .query
            .get("letters")
            .is_none_or(|letters| letters.contains(','))
        {
            let detail = "a new value is for one dead letter; name it, for example 0@17";
            return Err(Problem::new(CONTRADICTION, detail));
        }
        records::value_bytes(value)
    }
}

/// The record in a dead letter, unless that has only headers.
fn content(letter: &Letter) -> Option<&Ready> {
    letter
        .copy
        .as_ref()
        .filter(|copy| copy.key.is_some() || copy.value.is_some())
}

fn digest(key: Option<&[u8]>, value: Option<&[u8]>) -> Digest {
    [key, value].map(|bytes| sha256(bytes.unwrap_or_default()))
}

impl Planner<'_> {
    async fn fate(&mut self, letter: &Letter) -> Result<Fate, Problem> {
        if let Some(to) = &self.wish.to {
            return Ok(self.copy_to(to, letter));
        }
        let Some(origin) = &letter.origin else {
            return Ok(Fate::Skip(
                "they name no queue; `to` copies them to a topic".to_owned(),
            ));
        };
        // Rights come first, so that a forged dead letter tells nothing about a topic.
        let (topic, group) = (
            Resource::Topic(&origin.topic),
            Resource::Group(&origin.group),
        );
        if let Some(closed) = [topic, group]
            .into_iter()
            .find(|one| !self.ask.visitor.may(Operation::Read, *one))
        {
            return Ok(Fate::Skip(format!("you may not READ {closed}")));
        }
        self.learn_policy(&origin.topic).await?;
        if self.wish.value.is_some() {
            return Ok(self.copy_to_source(origin, letter));
        }
        if clock::now() >= self.deadline {
            return Ok(Fate::Skip(
                "the time of this request was over; replay again".to_owned(),
            ));
        }
        match self.can_put_back(origin, letter).await? {
            true => Ok(Fate::PutBack),
            false => Ok(self.without_original(origin, letter)),
        }
    }

    fn without_original(&self, origin: &Origin, letter: &Letter) -> Fate {
        match self.wish.append || self.is_compacted(origin) {
            true => self.copy_to_source(origin, letter),
            false => Fate::Skip(GONE.to_owned()),
        }
    }

    fn copy_to_source(&self, origin: &Origin, letter: &Letter) -> Fate {
        match self.is_compacted(origin) {
            true => Fate::Skip(COMPACTED.to_owned()),
            false => self.copy_to(&origin.topic, letter),
        }
    }

    fn is_compacted(&self, origin: &Origin) -> bool {
        self.compacted.get(&origin.topic) == Some(&true)
    }

    async fn learn_policy(&mut self, topic: &str) -> Result<(), Problem> {
        if self.compacted.contains_key(topic) || self.ask.desk.topic(topic).is_none() {
            return Ok(());
        }
        let resource = ConfigResource::Topic(topic.to_owned());
        let entries = configs::entries(&*self.ask.desk.cores_as_broker()?, resource).await?;
        let policy = entries.into_iter().find(|one| one.name == "cleanup.policy");
        let policy = policy.and_then(|one| one.value).unwrap_or_default();
        self.compacted
            .insert(topic.to_owned(), policy.contains("compact"));
        Ok(())
    }

    fn copy_to(&self, to: &str, letter: &Letter) -> Fate {
        if content(letter).is_none() {
            Fate::Skip("they have only headers, so there is nothing to copy".to_owned())
        } else if !self.ask.visitor.may(Operation::Write, Resource::Topic(to)) {
            Fate::Skip(format!("you may not WRITE topic:{to}"))
        } else if self
            .ask
            .desk
            .topic(to)
            .is_none_or(|topic| topic.is_internal)
            || to == self.ask.name(0)
        {
            Fate::Skip(format!(
                "there is no topic {to} that takes them; `to` names another"
            ))
        } else {
            Fate::Copy(to.to_owned())
        }
    }

    /// Whether the queue exists and has this record. Its topic may have been deleted and created again.
    async fn can_put_back(&mut self, origin: &Origin, letter: &Letter) -> Result<bool, Problem> {
        let has_partition = |topic: &TopicView| {
            topic
                .partitions
                .iter()
                .any(|one| one.partition == origin.partition)
        };
        let Some(topic) = self.ask.desk.topic(&origin.topic).filter(has_partition) else {
            return Ok(false);
        };
        if !self.has_queue(&topic, origin).await? {
            return Ok(false);
        }
        let copy = content(letter).map(|copy| digest(copy.key.as_deref(), copy.value.as_deref()));
        Ok(match self.original(&topic, origin).await? {
            Original::Gone => false,
            Original::Unseen => true,
            Original::Seen(original) => copy.is_none_or(|copy| copy == original),
        })
    }

    async fn has_queue(&mut self, topic: &TopicView, origin: &Origin) -> Result<bool, Problem> {
        let name = (origin.topic.clone(), origin.group.clone(), origin.partition);
        if let Some(exists) = self.queues.get(&name) {
            return Ok(*exists);
        }
        let command = QueueCommand::Describe(queues::key(topic, origin.partition, &origin.group));
        let exists = match queues::send(&*self.ask.visitor.cores()?, command).await {
            Ok(reply) => matches!(reply, QueueReply::Described(Ok(Some(_)))),
            // A forged name must not keep the other dead letters from their replay.
            Err(problem) if problem.kind.status < 500 => false,
            Err(problem) => return Err(problem),
        };
        Ok(*self.queues.entry(name).or_insert(exists))
    }

    async fn original(&mut self, topic: &TopicView, origin: &Origin) -> Result<Original, Problem> {
        let (name, partition, digests) = &self.read;
        if (name, *partition) == (&origin.topic, origin.partition)
            && let Some(digest) = digests.get(&origin.offset)
        {
            return Ok(Original::Seen(digest.clone()));
        }
        let (ask, offset) = (self.ask, origin.offset);
        let _turn = ask.desk.readers.acquire().await;
        let place = (topic, origin.partition, offset);
        let fetched =
            match records::fetch(&*ask.visitor.cores()?, place, (SOURCE_BYTES, None)).await? {
                Ok(fetched) if fetched.bytes == 0 && offset < fetched.high_watermark => {
                    return Ok(Original::Unseen);
                }
                Ok(fetched) => fetched,
                Err(ReadError::OutOfRange { .. } | ReadError::Damaged { .. }) => {
                    return Ok(Original::Gone);
                }
                Err(error) => return Err(error.into()),
            };
        let digests = spawn_blocking(move || digests_from(offset, &fetched)).await;
        let digests = digests.map_err(|_| Problem::new(NO_ANSWER, "the broker stops"))?;
        let found = digests.get(&offset).cloned();
        self.read = (origin.topic.clone(), origin.partition, digests);
        Ok(found.map_or(Original::Gone, Original::Seen))
    }
}

/// The digests of the first records from an offset on.
fn digests_from(from: Offset, fetched: &Fetched) -> BTreeMap<Offset, Digest> {
    let (mut digests, mut unpacked) = (BTreeMap::new(), 0);
    let batches = fetched
        .records
        .iter()
        .flat_map(|chunk| Batches::new(chunk).map_while(Result::ok));
    for (info, batch) in batches {
        let mut scratch = Vec::new();
        let records = Records::open_within(batch, &info, &mut scratch, UNPACKED_BYTES_MAX);
        let records = records.into_iter().flatten().map_while(Result::ok);
        let wanted = records
            .filter(|record| record.offset(&info) >= from)
            .take(RECORDS_MAX);
        digests
            .extend(wanted.map(|record| (record.offset(&info), digest(record.key, record.value))));
        unpacked += scratch.len();
        if digests.len() >= RECORDS_MAX || unpacked >= SOURCE_BYTES as usize {
            break;
        }
    }
    digests
}

/// Puts records back into their queues, closes their dead letters, and corrects the fate of those that a queue does not take.
async fn put_back(
    planner: &Planner<'_>,
    letters: &TopicView,
    plan: &mut [(Letter, Fate)],
) -> Result<(), Problem> {
    let ask = planner.ask;
    let mut by_queue = BTreeMap::<_, Vec<&mut (Letter, Fate)>>::new();
    for entry in plan.iter_mut().filter(|(_, fate)| *fate == Fate::PutBack) {
        if let Some(Origin {
            topic,
            group,
            partition,
            ..
        }) = entry.0.origin.clone()
        {
            by_queue
                .entry((topic, group, partition))
                .or_default()
                .push(entry);
        }
    }
    for ((topic, group, partition), mut entries) in by_queue {
        // A crash can leave two dead letters of one record.
        let offsets = entries
            .iter()
            .filter_map(|(letter, _)| Some(letter.origin.as_ref()?.offset));
        let offsets: BTreeSet<Offset> = offsets.collect();
        let command = QueueCommand::Requeue {
            queue: queues::key(&topics::find(&ask.visitor, &topic)?, partition, &group),
            offsets: offsets.iter().copied().collect(),
        };
        let QueueReply::Requeued(Ok(outcomes)) =
            queues::send(&*ask.visitor.cores()?, command).await?
        else {
            return Err(Ask::no_answer());
        };
        let outcomes: BTreeMap<Offset, Requeued> = offsets.into_iter().zip(outcomes).collect();
        for (letter, fate) in entries.iter_mut().map(|entry| &mut **entry) {
            let Some(origin) = &letter.origin else {
                continue;
            };
            *fate = match outcomes.get(&origin.offset) {
                Some(Requeued::PutBack) => Fate::PutBack,
                Some(Requeued::Gone) => planner.without_original(origin, letter),
                Some(Requeued::Unfinished) | None => Fate::Skip(UNFINISHED.to_owned()),
            };
        }
        let done = entries.iter().filter(|(_, fate)| *fate == Fate::PutBack);
        close(ask, letters, done.map(|(letter, _)| letter)).await?;
    }
    Ok(())
}

/// Appends the copies and closes their dead letters. Those that a topic refuses stay open.
async fn append(
    ask: &Ask,
    letters: &TopicView,
    plan: &mut [(Letter, Fate)],
) -> Result<(), Problem> {
    let mut by_partition = BTreeMap::<_, Vec<&mut (Letter, Fate)>>::new();
    for entry in plan {
        let (letter, Fate::Copy(to)) = &*entry else {
            continue;
        };
        let count = topics::find(&ask.visitor, to)?.partitions.len();
        let own = letter.origin.as_ref().filter(|origin| origin.topic == *to);
        let own = own
            .map(|origin| origin.partition)
            .filter(|own| (own.get() as usize) < count);
        let key = letter.copy.as_ref().and_then(|copy| copy.key.as_deref());
        let partition =
            own.unwrap_or_else(|| PartitionId::new(partition_for(key, count, ask.turn())));
        by_partition
            .entry((to.clone(), partition))
            .or_default()
            .push(entry);
    }
    let cores = ask.visitor.cores()?;
    for ((to, partition), mut entries) in by_partition {
        let topic = topics::find(&ask.visitor, &to)?;
        let largest = entries
            .iter()
            .filter_map(|(letter, _)| letter.copy.as_ref())
            .map(bytes_of)
            .max();
        for some in entries.chunks_mut((BATCH_BYTES / largest.unwrap_or(1)).max(1)) {
            let copies = some.iter().filter_map(|(letter, _)| letter.copy.as_ref());
            match records::store(&cores, (&topic, partition, Acks::All), copies, None).await {
                Ok(_) => close(ask, letters, some.iter().map(|(letter, _)| letter)).await?,
                Err(problem) if problem.kind.status >= 500 => return Err(problem),
                Err(problem) => {
                    let refused = Fate::Skip(format!("{to} refuses them: {}", problem.detail));
                    some.iter_mut().for_each(|entry| entry.1 = refused.clone());
                }
            }
        }
    }
    Ok(())
}

/// The approximate size of a record in a batch; never zero.
fn bytes_of(record: &Ready) -> usize {
    let length = |bytes: &Option<Vec<u8>>| bytes.as_ref().map_or(0, Vec::len) + 8;
    let headers = record
        .headers
        .iter()
        .map(|(name, value)| name.len() + length(value));
    length(&record.key) + length(&record.value) + headers.sum::<usize>()
}
