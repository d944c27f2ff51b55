//! The schema registry's place in the gateway.
//!
//! Owns: the machine, its position in `_schemas`, and the table that the data cores have.
//! Never: decides a request; `registry` does.
//! Invariants: the machine holds exactly the records below its position.
//! Source: docs/design/schemas.md#reading-and-writing.

mod log;
pub(crate) mod requests;

use std::cell::{Cell, RefCell};
use std::rc::Rc;
use std::sync::Arc;
use std::time::Duration;

use api::schema::{CheckedTopic, Depth, SCHEMAS_TOPIC, Table, TopicSchemas};
use api::{Problem, SurveyCommand};
use futures_util::future::join_all;
use model::ids::{ShardId, TopicId};
use model::offset::Offset;
use registry::Registry;
use tokio::sync::Mutex;
use tokio::time::sleep;

use crate::desk::Desk;
use crate::either::either;
use crate::state::Phase;

/// How often the cores hear that their table is still current. A wrong id is refused after this time.
const CONFIRMATION_PAUSE: Duration = Duration::from_millis(500);
/// How long a fetch waits for records while no topic is checked.
const IDLE_WAIT: Duration = Duration::from_secs(15);
/// The pause in which changes of the metadata and of the registry gather.
const GATHERING_PAUSE: Duration = Duration::from_millis(20);

/// Who writes `_schemas`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum SchemaMode {
    /// Every broker.
    Write,
    /// Another registry; this broker only reads.
    Follow,
}

pub(crate) struct Schemas {
    mode: SchemaMode,
    machine: RefCell<Registry>,
    position: Cell<Position>,
    /// The machine has every change from before this instant on the cores' clock; `None` while it loads.
    read_at: Cell<Option<model::time::Instant>>,
    /// Held while catching up, so that a long log is fetched once.
    reading: Mutex<()>,
    /// Held while writing. It says when this broker's next write may begin.
    writing: Mutex<Option<std::time::Instant>>,
    /// The topics that have a rule.
    checked: RefCell<Rc<[CheckedTopic]>>,
    handed: RefCell<Option<Handed>>,
    /// The start of the machine at which lost records were last logged.
    reported: Cell<u64>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
struct Position {
    topic: Option<TopicId>,
    /// How often the machine has begun anew.
    starts: u64,
    next: Offset,
}

/// The last table, and what it was made from.
struct Handed {
    position: Position,
    topics: Rc<[CheckedTopic]>,
    table: Arc<Table>,
}

impl Schemas {
    pub(crate) fn new(mode: SchemaMode) -> Self {
        Self {
            mode,
            machine: RefCell::default(),
            position: Cell::new(Position {
                topic: None,
                starts: 0,
                next: Offset::ZERO,
            }),
            read_at: Cell::new(None),
            reading: Mutex::new(()),
            writing: Mutex::new(None),
            checked: RefCell::default(),
            handed: RefCell::default(),
            reported: Cell::new(0),
        }
    }

    /// Forgets all but the highest ids, to read this topic from its start.
    fn restart(&self, topic: Option<TopicId>, start: Offset) {
        self.machine.borrow_mut().begin_anew(start.get());
        self.read_at.set(None);
        self.position.set(Position {
            topic,
            starts: self.position.get().starts + 1,
            next: start,
        });
    }
}

/// Follows `_schemas` and the topics' rules for as long as the thread lives. Without either it only waits for metadata.
pub(crate) async fn keep(desk: Rc<Desk>) {
    // The state lives as long as the desk, so no wait for it fails.
    drop(
        desk.state
            .phases()
            .wait_for(|phase| *phase >= Phase::Serving)
            .await,
    );
    let (schemas, mut catalogues) = (&desk.schemas, desk.state.catalogues());
    let mut is_new = true;
    loop {
        if is_new {
            let catalogue = catalogues.borrow_and_update().clone();
            schemas.checked.replace(
                catalogue
                    .map(|all| all.checked_topics())
                    .unwrap_or_default()
                    .into(),
            );
        }
        let is_checking = !schemas.checked.borrow().is_empty();
        let is_used = is_checking
            || schemas.position.get().topic.is_some()
            || desk.topic(SCHEMAS_TOPIC).is_some();
        let caught_up = if is_used {
            log::catch_up(&desk).await
        } else {
            Ok(())
        };
        hand_over(&desk).await;
        let news = async {
            let waited = match caught_up.map(|()| schemas.position.get().topic) {
                Ok(Some(_)) => {
                    log::pull(
                        &desk,
                        Some(if is_checking {
                            CONFIRMATION_PAUSE
                        } else {
                            IDLE_WAIT
                        }),
                    )
                    .await
                }
                Ok(None) if !is_checking => std::future::pending().await,
                Ok(None) => return sleep(CONFIRMATION_PAUSE).await,
                Err(problem) => Err(problem),
            };
            if let Err(Problem { detail, .. }) = waited {
                tracing::debug!("the schema registry cannot read its topic: {detail}");
                sleep(CONFIRMATION_PAUSE).await;
            }
        };
        let has_changed = matches!(
            either(catalogues.changed(), news).await,
            crate::either::Either::First(_)
        );
        sleep(GATHERING_PAUSE).await;
        is_new = has_changed || catalogues.has_changed().unwrap_or(false);
    }
}

/// Gives every core the present table. A core that misses it gets the next one.
async fn hand_over(desk: &Desk) {
    let schemas = &desk.schemas;
    let (Some(read_at), Ok(cores)) = (schemas.read_at.get(), desk.cores_as_broker()) else {
        return;
    };
    // A table without the lost schemas would refuse good records for good. The cores keep their last one, or let producers retry.
    let loss = schemas.machine.borrow().open_loss();
    if let Some(why) = loss.filter(|_| schemas.mode == SchemaMode::Write) {
        if schemas.reported.replace(schemas.position.get().starts) != schemas.position.get().starts
        {
            tracing::error!(
                "the schema registry takes no changes, and the checks at produce get none: {why}"
            );
        }
        return;
    }
    let (position, topics) = (schemas.position.get(), Rc::clone(&schemas.checked.borrow()));
    // The old table lives until the cores have answered, so that none of them has to free it.
    let old = schemas.handed.take();
    if topics.is_empty() && old.is_none() {
        return;
    }
    let table = match &old {
        Some(old) if old.position == position && old.topics == topics => Arc::clone(&old.table),
        _ => {
            let table = schemas.machine.borrow().table(&topics);
            if table.values().any(lacks_program) && desk.may_remark() {
                tracing::warn!(
                    "the fully checked topics have too many schemas, so some are checked only by id: delete old versions"
                );
            }
            Arc::new(table)
        }
    };
    schemas.handed.replace((!topics.is_empty()).then(|| Handed {
        position,
        topics,
        table: Arc::clone(&table),
    }));
    let shards = (0..cores.shards()).map(ShardId::new);
    join_all(shards.map(|shard| {
        cores.ask(SurveyCommand::AdoptSchemas {
            shard,
            table: Arc::clone(&table),
            read_at,
        })
    }))
    .await;
}

fn lacks_program(topic: &TopicSchemas) -> bool {
    [
        (topic.rule.key.0, &topic.key),
        (topic.rule.value.0, &topic.value),
    ]
    .iter()
    .filter(|(depth, _)| *depth == Depth::Full)
    .any(|(_, allowed)| allowed.schemas.iter().any(|known| known.program.is_none()))
}
