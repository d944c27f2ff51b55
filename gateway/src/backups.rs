//! The broker's part of a backup: a consistent cut, and the batches below it.
//!
//! Owns: `/v1/backups`; the running backups and their holds on the cores.
//! Never: writes a file or takes a path: the caller stores what it reads.
//! Invariants: a read succeeds only if compaction has been held without a break since the cut; every hold has a deadline.
//! Source: ADR-0032.

mod cut;

use std::cell::{Cell, RefCell};
use std::collections::{BTreeMap, BTreeSet};
use std::rc::Rc;
use std::str::FromStr;
use std::sync::Arc;
use std::time::Duration;

use api::access::Principal;
use api::audit::AuditResult;
use api::error::ReadError;
use api::metadata::TopicKey;
use api::partition::{Fetch, Isolation};
use api::problem::{BAD_PARAMETER, NO_SUCH_BACKUP, UNKNOWN_TOPIC};
use api::{
    Catalogue, PartitionCommand, PartitionReply, Problem, Reply, SurveyCommand, SurveyReply,
};
use bytes::{BufMut, BytesMut};
use model::batch::BatchInfo;
use model::ids::{PartitionId, ShardId, TopicId};
use model::limits::http::{BACKUP_IDLE_MAX, BACKUP_READ_BYTES_MAX};
use model::offset::Offset;
use model::time::Instant;
use tokio::sync::Mutex;
use tokio::task::spawn_local;

use crate::answer::Answer;
use crate::ask::Ask;
use crate::cores::Cores;

/// Parameters of a read.
pub(crate) const READ: &[&str] = &["partition", "offset", "bytes"];

const BINARY: &str = "application/octet-stream";

/// Bytes of one fetch, as much as a consumer asks for by default: a core serves it in one piece.
const FETCH_BYTES: u32 = 1 << 20;

/// How often a backup that reads extends its hold.
const RENEWAL_PAUSE: Duration = Duration::from_secs(1);

/// A backup between its cut and its end.
struct Running {
    by: Arc<Principal>,
    /// The metadata of the cut. A topic that was created again under its name is another topic.
    catalogue: Arc<dyn Catalogue>,
    /// Every core has confirmed that it holds compaction back until then.
    until: Cell<Instant>,
    audited: RefCell<BTreeSet<TopicId>>,
}

/// The running backups.
#[derive(Default)]
pub(crate) struct Backups {
    running: RefCell<BTreeMap<i64, Rc<Running>>>,
    last_id: Cell<i64>,
    /// Taken to change the holds, since each hold replaces the one before.
    turn: Mutex<()>,
}

/// Deadlines of what the cores hold back.
#[derive(Clone, Copy)]
struct Hold {
    markers_until: Option<Instant>,
    compaction_until: Option<Instant>,
}

impl Hold {
    /// Tells every core; returns whether no transaction is half marked.
    async fn send(self, cores: &Cores) -> Result<bool, Problem> {
        let Self {
            markers_until,
            compaction_until,
        } = self;
        let mut are_settled = true;
        for shard in (0..cores.shards()).map(ShardId::new) {
            let hold = SurveyCommand::Hold {
                shard,
                markers_until,
                compaction_until,
            };
            let Reply::Survey(SurveyReply::Held { is_settled }) = cores.ask(hold).await? else {
                return Err(Ask::no_answer());
            };
            are_settled &= is_settled;
        }
        Ok(are_settled)
    }
}

impl Backups {
    /// The hold that the running backups need.
    fn needed(&self) -> Hold {
        let running = self.running.borrow();
        Hold {
            markers_until: None,
            compaction_until: running.values().map(|one| one.until.get()).max(),
        }
    }

    /// The caller's backup, if its hold has not lapsed.
    fn find(&self, ask: &Ask) -> Result<Rc<Running>, Problem> {
        let now = ask.visitor.cores()?.after(Duration::ZERO);
        let mut running = self.running.borrow_mut();
        running.retain(|_, one| now < one.until.get());
        let found = ask.name(0).parse().ok().and_then(|id| running.get(&id));
        let own = found.filter(|one| one.by.user == ask.visitor.principal().user);
        own.cloned().ok_or_else(|| {
            Problem::new(
                NO_SUCH_BACKUP,
                format!("backup {} is not running", ask.name(0)),
            )
        })
    }

    async fn renew(&self, ask: &Ask) -> Result<(), Problem> {
        let cores = ask.desk.cores_as_broker()?;
        if cores.after(BACKUP_IDLE_MAX) < self.find(ask)?.until.get().after(RENEWAL_PAUSE) {
            return Ok(());
        }
        let _turn = self.turn.lock().await;
        let until = cores.after(BACKUP_IDLE_MAX);
        let hold = Hold {
            markers_until: None,
            compaction_until: Some(until),
        };
        hold.send(&cores).await?;
        // The old hold must have lasted until the last core had the new one.
        self.find(ask)?.until.set(until);
        Ok(())
    }
}

/// `POST /v1/backups`.
///
/// # Errors
/// The cores gave no consistent cut in time.
pub(crate) async fn begin(ask: Ask) -> Result<Answer, Problem> {
    // A task of its own releases the markers even if the client goes away.
    let cut = spawn_local(cut::begin(ask)).await;
    cut.map_err(|_| Ask::no_answer())?
}

/// `POST /v1/backups/{id}/end`.
///
/// # Errors
/// No such backup is running.
pub(crate) async fn end(ask: Ask) -> Result<Answer, Problem> {
    let backups = &ask.desk.backups;
    let _turn = backups.turn.lock().await;
    let ended = backups.find(&ask)?;
    backups
        .running
        .borrow_mut()
        .retain(|_, one| !Rc::ptr_eq(one, &ended));
    backups.needed().send(&*ask.desk.cores_as_broker()?).await?;
    Ok(Answer::empty())
}

/// `GET /v1/backups/{id}/topics/{topic}`.
///
/// # Errors
/// No such backup is running, or the partition cannot be read.
pub(crate) async fn read(ask: Ask) -> Result<Answer, Problem> {
    let (backups, name) = (&ask.desk.backups, ask.name(1));
    let backup = backups.find(&ask)?;
    let topic = backup.catalogue.topic(&TopicKey::Name(name.to_owned()));
    let topic = topic.or_else(|| backup.catalogue.side_topic(name));
    let unknown = || Problem::new(UNKNOWN_TOPIC, format!("the cut has no topic `{name}`"));
    // A view is saved with the metadata, and has no records of its own.
    let topic = topic
        .filter(|one| one.source.is_none())
        .ok_or_else(unknown)?
        .id;
    let wanted = number::<u32>(&ask, "bytes")?.min(BACKUP_READ_BYTES_MAX);
    let offset = Some(Offset::new(number(&ask, "offset")?)).filter(|offset| *offset <= Offset::MAX);
    let fetch = Fetch {
        topic: TopicKey::Id(topic),
        partition: PartitionId::new(number(&ask, "partition")?),
        offset: offset.ok_or_else(|| Problem::new(BAD_PARAMETER, "offset is too large"))?,
        leader_epoch: None,
        last_fetched_epoch: None,
        isolation: Isolation::Stored,
        bytes_max: wanted.min(FETCH_BYTES),
        at_least_one: true,
        rack: None,
        wait_until: None,
    };
    if backup.audited.borrow_mut().insert(topic) {
        ask.visitor
            .note("BACK_UP", AuditResult::Allowed, format!("topic:{name}"));
    }
    let answer = gather(&ask, fetch, wanted as usize).await?;
    backups.renew(&ask).await?;
    Ok(answer)
}

fn number<N: FromStr>(ask: &Ask, name: &str) -> Result<N, Problem> {
    let number = ask.query.get(name).and_then(|text| text.parse().ok());
    number.ok_or_else(|| Problem::new(BAD_PARAMETER, format!("{name} must be a whole number")))
}

/// The log start, and then batches until there are `wanted` bytes or the log ends.
async fn gather(ask: &Ask, mut fetch: Fetch, wanted: usize) -> Result<Answer, Problem> {
    let _turn = ask.desk.readers.acquire().await;
    let cores = ask.visitor.cores()?;
    let mut body = BytesMut::new();
    loop {
        let reply = cores.ask(PartitionCommand::Fetch(fetch.clone())).await?;
        let Reply::Partition(PartitionReply::Fetched(result)) = reply else {
            return Err(Ask::no_answer());
        };
        let fetched = match result {
            Ok(fetched) => fetched,
            // The fault may lie beyond the cut. If not, the next read reports it.
            Err(_) if !body.is_empty() => return Ok(Answer::new(BINARY, body)),
            Err(error) => return refused(ask, &fetch, &error),
        };
        if body.is_empty() {
            body.put_u64(fetched.log_start.get());
        }
        fetched
            .records
            .iter()
            .for_each(|piece| body.put_slice(piece));
        let mut rest = fetched.records.last().map_or(&[][..], |piece| piece);
        while let Ok(info) = BatchInfo::parse_header(rest) {
            fetch.offset = info.end_offset();
            rest = rest.get(info.len()..).unwrap_or_default();
        }
        if fetched.bytes == 0 || body.len() >= wanted || fetch.offset >= fetched.high_watermark {
            return Ok(Answer::new(BINARY, body));
        }
    }
}

fn refused(ask: &Ask, fetch: &Fetch, error: &ReadError) -> Result<Answer, Problem> {
    // The gateway learns of a deletion before the cores do.
    let newest = ask.desk.state.catalogue();
    let is_deleted = |all: Arc<dyn Catalogue>| {
        all.topic(&fetch.topic).is_none() && all.side_topic(ask.name(1)).is_none()
    };
    match error {
        ReadError::OutOfRange { log_start, .. } if fetch.offset < *log_start => {
            Ok(Answer::new(BINARY, log_start.get().to_be_bytes().to_vec()))
        }
        _ if newest.is_some_and(is_deleted) => Ok(Answer::empty()),
        _ => {
            let detail = format!(
                "partition {} of `{}`: {error}",
                fetch.partition,
                ask.name(1)
            );
            Err(Problem::new(error.into(), detail))
        }
    }
}
