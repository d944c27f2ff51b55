//! The cut of a backup: the metadata and the end of every log.
//!
//! Owns: the order in which they are read.
//! Never: pauses produce or fetch.
//! Invariants: a transaction has all its markers below the ends, or none; a position below the end of the offsets topic or of
//! a side log was committed before the other ends were read.
//! Source: ADR-0032.

use std::cell::{Cell, RefCell};
use std::collections::BTreeMap;
use std::rc::Rc;
use std::sync::Arc;
use std::time::Duration;

use api::metadata::{SIDE_PREFIX, TopicView, side_name};
use api::problem::{BACKUP_OF_CLUSTER, BUSY};
use api::survey::PartitionRow;
use api::{Catalogue, Problem};
use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use model::ids::{ShardId, TopicPartition};
use model::limits::http::{BACKUP_CUT_TIME_MAX, BACKUP_IDLE_MAX, BACKUPS_MAX};
use model::time::Instant;
use serde_json::{Value, json};
use tokio::task::spawn_blocking;
use tokio::time::sleep;

use super::{Backups, Hold, Running};
use crate::answer::Answer;
use crate::ask::Ask;
use crate::cores::Cores;
use crate::desk::Desk;
use crate::tables::{OFFSETS_TOPIC, take_partitions};
use crate::{broker, clock};

/// Time between two attempts: about one write of a marker.
const PAUSE: Duration = Duration::from_millis(1);

type Rows = BTreeMap<TopicPartition, PartitionRow>;

struct Cut {
    catalogue: Arc<dyn Catalogue>,
    topics: Vec<(TopicView, Vec<PartitionRow>)>,
}

/// Takes a cut and registers its backup.
pub(super) async fn begin(ask: Ask) -> Result<Answer, Problem> {
    let (desk, backups) = (&ask.desk, &ask.desk.backups);
    let (serving, cores) = (broker::serving(desk)?.clone(), desk.cores_as_broker()?);
    let turn = backups.turn.lock().await;
    let until = cores.after(BACKUP_IDLE_MAX);
    let taken = take(desk, &cores, until).await.map(|cut| {
        let running = Running {
            by: Arc::clone(ask.visitor.principal()),
            catalogue: Arc::clone(&cut.catalogue),
            until: Cell::new(until),
            audited: RefCell::default(),
        };
        (backups.insert(running), cut)
    });
    backups.needed().send(&cores).await?;
    drop(turn);
    let (id, cut) = taken?;
    let (operator, time_ms) = (Arc::clone(&desk.operator), clock::wall_ms());
    let answer = spawn_blocking(move || {
        let topics: Vec<Value> = cut.topics.iter().map(topic_json).collect();
        Answer::json(&json!({
            "id": id,
            "cluster": serving.cluster,
            "broker": serving.broker.get(),
            "cores": serving.cores.len(),
            "time_ms": time_ms,
            "metadata": STANDARD.encode(cut.catalogue.snapshot()),
            "alerts": operator.kept(),
            "topics": topics,
        }))
    });
    answer.await.map_err(|_| Ask::no_answer())
}

impl Backups {
    fn insert(&self, backup: Running) -> i64 {
        // Ids follow the clock, so that a backup from before a restart does not match a new one.
        let id = clock::wall_ms().max(self.last_id.get() + 1);
        self.last_id.set(id);
        let mut running = self.running.borrow_mut();
        if running.len() >= BACKUPS_MAX
            && let Some((&idlest, _)) = running.iter().min_by_key(|(_, one)| one.until.get())
        {
            running.remove(&idlest);
        }
        running.insert(id, Rc::new(backup));
        id
    }
}

async fn take(desk: &Desk, cores: &Cores, compaction_until: Instant) -> Result<Cut, Problem> {
    let deadline = cores.after(BACKUP_CUT_TIME_MAX);
    let hold = Hold {
        markers_until: Some(deadline),
        compaction_until: Some(compaction_until),
    };
    let is_held = || cores.after(Duration::ZERO) < deadline;
    while is_held() {
        require_alone(desk)?;
        if hold.send(cores).await?
            && let Some(cut) = try_read(desk, cores).await?
            && is_held()
        {
            return require_alone(desk).map(|()| cut);
        }
        sleep(PAUSE).await;
    }
    let detail = format!("transactions and topics did not settle within {BACKUP_CUT_TIME_MAX:?}");
    Err(Problem::new(BUSY, detail))
}

fn require_alone(desk: &Desk) -> Result<(), Problem> {
    match desk.peers().len() {
        0 => Ok(()),
        others => Err(Problem::new(
            BACKUP_OF_CLUSTER,
            format!("this broker is one of {}; nothing was saved", others + 1),
        )),
    }
}

/// `None` if the cores lack a partition of the metadata, as they do while a topic is created or deleted.
async fn try_read(desk: &Desk, cores: &Cores) -> Result<Option<Cut>, Problem> {
    let early = survey(cores).await?;
    // The metadata comes second: it has every partition that a position names, and no audit head beyond the audit log.
    let catalogue = desk.state.catalogue().ok_or_else(Ask::no_answer)?;
    let late = survey(cores).await?;
    let mut topics = catalogue.topics_after("", usize::MAX);
    let side_of = |topic: &TopicView| catalogue.side_topic(&side_name(topic.id));
    topics.extend(topics.iter().filter_map(side_of).collect::<Vec<_>>());
    topics.sort_by(|one, next| one.name.cmp(&next.name));
    let topics = topics.into_iter().map(|topic| {
        let is_side = topic.is_internal && topic.name.starts_with(SIDE_PREFIX);
        let rows = if is_side || topic.name == OFFSETS_TOPIC {
            &early
        } else {
            &late
        };
        let row = |partition| {
            rows.get(&TopicPartition {
                topic: topic.id,
                partition,
            })
            .copied()
        };
        let rows: Option<Vec<_>> = topic
            .partitions
            .iter()
            .map(|one| row(one.partition))
            .collect();
        Some((topic, rows?))
    });
    Ok(topics
        .collect::<Option<_>>()
        .map(|topics| Cut { catalogue, topics }))
}

async fn survey(cores: &Cores) -> Result<Rows, Problem> {
    let mut rows = Rows::new();
    for shard in (0..cores.shards()).map(ShardId::new) {
        take_partitions(cores, (None, shard), &mut rows).await?;
    }
    Ok(rows)
}

fn topic_json((topic, rows): &(TopicView, Vec<PartitionRow>)) -> Value {
    let partitions = rows.iter().map(|row| {
        json!({
            "start": row.log_start.get(),
            "end": row.high_watermark.get(),
            "compacted_upto": row.compacted_upto.get(),
        })
    });
    json!({
        "name": topic.name,
        "id": topic.id.to_string(),
        "internal": topic.is_internal,
        "partitions": partitions.collect::<Vec<_>>(),
    })
}
