//! Dead letters over HTTP: their summary, their records, and purging them.
//!
//! Owns: the form of dead letters as data.
//! Never: removes a record: a dead letter is closed by accepting it in the group `rapidmq.dlq`.
//! Invariants: the work of a request is bounded, and its answer says where to go on.
//! Source: docs/design/gateway.md#dead-letters.

mod letter;
pub(crate) mod replay;
mod scan;

use std::collections::BTreeMap;

use api::Problem;
use api::access::{Operation, Resource};
use api::metadata::{ConfigResource, TopicView};
use api::problem::NO_DEAD_LETTERS;
use api::queue::QueueCommand;
use model::limits::http::{DEAD_LETTERS_COUNTED_MAX, RECORDS_MAX};
use serde_json::{Value, json};

use crate::answer::{Answer, JSON};
use crate::ask::Ask;
use crate::changes::Undo;
use crate::configs;
use crate::list::number;
use crate::queues::changing::{DEAD_LETTER_TOPIC, takes_dead_letters};
use crate::queues::{self, MEMORY};
use crate::topics::{self, is_dry_run, step};
use letter::Letter;
use scan::{Scan, Scanned, Use};

pub(crate) use letter::check;

/// Parameters of a read.
pub(crate) const READ: &[&str] = &[
    "filter", "group", "source", "letters", "before", "cursor", "closed", "json", "max",
];
/// Parameters of a replay or purge.
pub(crate) const CHANGE: &[&str] = &[
    "filter", "group", "source", "letters", "before", "cursor", "until", "dry_run",
];

/// The default number of dead letters per response.
const LETTERS: usize = 100;

/// The open dead letters that one queue has in one topic.
#[derive(Debug, Default)]
struct Heap {
    open: u64,
    oldest: Option<i64>,
    reasons: BTreeMap<String, u64>,
    waiting: u64,
    is_partial: bool,
}

/// The dead-letter topic, and the topic and group of the queue, if the dead letters name one.
type HeapName = (String, Option<(String, String)>);
type Heaps = BTreeMap<HeapName, Heap>;

/// `GET /v1/dead-letters`.
///
/// # Errors
/// The cores do not answer.
pub(crate) async fn list(ask: Ask) -> Result<Answer, Problem> {
    let all = ask
        .desk
        .state
        .catalogue()
        .map(|all| all.dead_letter_topics());
    let mut readable = all.unwrap_or_default();
    readable.retain(|topic| {
        ask.visitor
            .may(Operation::Read, Resource::Topic(&topic.name))
    });
    let (mut heaps, scan) = (Heaps::new(), Scan::read(&ask, Use::Count)?);
    add_waiting(&ask, &mut heaps).await?;
    for topic in &readable {
        let (letters, is_partial) = match scan.run(&ask, topic, DEAD_LETTERS_COUNTED_MAX).await {
            Ok(scanned) => (scanned.letters, scanned.next.is_some()),
            // One topic without a leader must not hide the others.
            Err(_) => (Vec::new(), true),
        };
        for letter in letters {
            let queue = letter.origin.map(|origin| (origin.topic, origin.group));
            let heap = heaps.entry((topic.name.clone(), queue)).or_default();
            heap.open += 1;
            heap.oldest = Some(heap.oldest.unwrap_or(i64::MAX).min(letter.time));
            *heap.reasons.entry(letter.reason).or_insert(0) += 1;
        }
        if !heaps.keys().any(|(own, _)| *own == topic.name) {
            heaps.insert((topic.name.clone(), None), Heap::default());
        }
        let own = heaps.iter_mut().filter(|((own, _), _)| *own == topic.name);
        own.for_each(|(_, heap)| heap.is_partial = is_partial);
    }
    let show = |((topic, queue), heap): (&HeapName, &Heap)| {
        json!({
            "topic": topic,
            "source": queue.as_ref().map(|(source, _)| source),
            "group": queue.as_ref().map(|(_, group)| group),
            "open": heap.open,
            "partial": heap.is_partial,
            "oldest": topics::time(heap.oldest),
            "reasons": heap.reasons,
            "waiting": heap.waiting,
        })
    };
    let items: Vec<Value> = heaps.iter().map(show).collect();
    Ok(Answer::json(
        &json!({ "total": items.len(), "items": items }),
    ))
}

/// Adds the dead letters that are still in their queues. Their topic may not exist.
async fn add_waiting(ask: &Ask, heaps: &mut Heaps) -> Result<(), Problem> {
    let (survey, cores) = (
        ask.desk.queues.fresh(&ask.desk).await?,
        ask.desk.cores_as_broker()?,
    );
    for queue in survey.queues.iter().filter(|queue| queue.is_visible(ask)) {
        let waiting = queue.sum(|view| view.dead_letters_waiting);
        if waiting == 0 {
            continue;
        }
        let entries = configs::entries(&cores, ConfigResource::Group(queue.group.clone())).await?;
        let entry = entries
            .into_iter()
            .find(|entry| entry.name == DEAD_LETTER_TOPIC);
        let topic = entry.and_then(|entry| entry.value).unwrap_or_default();
        if !topic.is_empty()
            && ask
                .visitor
                .may(Operation::Describe, Resource::Topic(&topic))
        {
            let origin = (queue.topic.clone(), queue.group.clone());
            heaps.entry((topic, Some(origin))).or_default().waiting = waiting;
        }
    }
    Ok(())
}

/// `GET /v1/dead-letters/{topic}`.
///
/// # Errors
/// A parameter is wrong, or the topic cannot be read.
pub(crate) async fn read(ask: Ask) -> Result<Answer, Problem> {
    let topic = find(&ask)?;
    let max = number(&ask.query, "max")?
        .unwrap_or(LETTERS)
        .clamp(1, RECORDS_MAX);
    let scanned = Scan::read(&ask, Use::Show)?.run(&ask, &topic, max).await?;
    // The records are JSON text already. Parsing them could change their numbers.
    let letters: Vec<&str> = scanned
        .letters
        .iter()
        .map(|one| one.shown.as_str())
        .collect();
    let (letters, next) = (letters.join(","), json!(scanned.next));
    let may_close = ask.visitor.may(Operation::Read, Resource::Group(MEMORY));
    let text = format!("{{\"letters\":[{letters}],\"next\":{next},\"may_close\":{may_close}}}\n");
    Ok(Answer::new(JSON, text))
}

/// `POST /v1/dead-letters/{topic}/purge`: closes dead letters without a replay.
///
/// # Errors
/// A parameter is wrong, a right is missing, or the topic cannot be read.
pub(crate) async fn purge(ask: Ask) -> Result<Answer, Problem> {
    let topic = find(&ask)?;
    ask.visitor
        .require(Operation::Read, Resource::Group(MEMORY))?;
    let is_dry_run = is_dry_run(&ask.query)?;
    let scanned = Scan::read(&ask, Use::Count)?
        .run(&ask, &topic, DEAD_LETTERS_COUNTED_MAX)
        .await?;
    scanned.check_room(scanned.letters.iter())?;
    let mut tally = Tally::default();
    for letter in &scanned.letters {
        tally.add(letter, "purged", "are closed without a replay".to_owned());
    }
    if !is_dry_run && !scanned.letters.is_empty() {
        note(&ask, "purged");
        close(&ask, &topic, scanned.letters.iter()).await?;
    }
    Ok(tally.answer(&["purged"], &scanned))
}

/// The dead-letter topic in the path. In any other topic a purge would leave a queue behind, which can hold back retention.
fn find(ask: &Ask) -> Result<TopicView, Problem> {
    let topic = topics::find(&ask.visitor, ask.name(0))?;
    if !takes_dead_letters(&ask.desk, &topic.name) {
        let detail = format!("`{}` does not take dead letters", topic.name);
        return Err(Problem::new(NO_DEAD_LETTERS, detail));
    }
    Ok(topic)
}

/// Lists a change. The guard audits its commands.
fn note(ask: &Ask, verb: &str) {
    let topic = ask.name(0);
    ask.desk.changes.note(
        &ask.visitor,
        format!("{verb} dead letters of {topic}"),
        Undo::Never,
    );
}

/// Accepts dead letters in the group that remembers them.
async fn close(
    ask: &Ask,
    topic: &TopicView,
    letters: impl Iterator<Item = &Letter>,
) -> Result<(), Problem> {
    let mut places: Vec<_> = letters.map(|one| (one.partition, one.offset)).collect();
    places.sort_unstable();
    let cores = ask.visitor.cores()?;
    for own in places.chunk_by(|one, next| one.0 == next.0) {
        let runs = own.chunk_by(|one, next| one.1.next() == next.1);
        let ranges: Vec<_> = runs
            .filter_map(|run| Some((run.first()?.1, run.last()?.1)))
            .collect();
        for (ranges, (partition, _)) in ranges.chunks(RECORDS_MAX).zip(own) {
            let (queue, ranges) = (queues::key(topic, *partition, MEMORY), ranges.to_vec());
            queues::send(&cores, QueueCommand::Finish { queue, ranges }).await?;
        }
    }
    Ok(())
}

/// Numbers of dead letters by their queue, their outcome, and that outcome in words.
#[derive(Debug, Default)]
struct Tally(BTreeMap<(String, &'static str, String), u64>);

impl Tally {
    fn add(&mut self, letter: &Letter, outcome: &'static str, effect: String) {
        let origin = letter.origin.as_ref();
        let queue = origin.map_or_else(
            || "no queue".to_owned(),
            |one| format!("{}/{}", one.topic, one.group),
        );
        *self.0.entry((queue, outcome, effect)).or_insert(0) += 1;
    }

    fn answer(&self, outcomes: &[&str], scanned: &Scanned) -> Answer {
        let steps = self.0.iter().map(|((queue, outcome, effect), count)| {
            let left = if *outcome == "skipped" { *count } else { 0 };
            step(queue, &json!(count), &json!(left), effect)
        });
        let steps: Vec<Value> = steps.collect();
        let mut shown = json!({ "plan": steps, "next": scanned.next, "until": scanned.until });
        for outcome in outcomes {
            let own = self.0.iter().filter(|((_, own, _), _)| own == outcome);
            shown[*outcome] = json!(own.map(|(_, count)| count).sum::<u64>());
        }
        Answer::json(&shown)
    }
}
