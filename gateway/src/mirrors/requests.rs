//! `/v1/mirrors`.
//!
//! Owns: creating, showing, verifying, promoting and deleting a mirror.
//! Never: deletes a topic; stores a definition that the source has refused.
//! Invariants: changes take turns, and each runs to its end even if its client leaves.
//! Source: docs/migration.md#switch-over.

use std::collections::{BTreeMap, BTreeSet};
use std::rc::Rc;
use std::time::Duration;

use api::metadata::{NewTopic, check_topic_name};
use api::problem::{
    BUSY, INVALID_CONFIG, LIMIT_REACHED, MIRROR_EXISTS, MIRROR_INVALID, MIRROR_NOT_READY,
    NO_SUCH_MIRROR,
};
use api::{Problem, Reply, TopicCommand, TopicReply};
use model::limits::mirror::MIRRORS_MAX;
use serde::Deserialize;
use serde_json::json;
use tokio::sync::{oneshot, watch};
use tokio::task::spawn_local;
use tokio::time::timeout;

use super::protocol::{Definition, Request, Source};
use super::reader::{Reader, failed};
use super::status::{self, Progress};
use super::{Mirror, Stored, local, save, topics, verify};
use crate::answer::Answer;
use crate::ask::Ask;
use crate::desk::Desk;

/// How long a request waits for the source. The command line waits a minute for the request.
const PATIENCE: Duration = Duration::from_secs(45);

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct Promotion {
    #[serde(default)]
    force: bool,
    #[serde(default)]
    ignore_groups: bool,
}

pub(crate) fn list(ask: &Ask) -> Result<Answer, Problem> {
    let items: Vec<_> = ask
        .desk
        .mirrors
        .list()?
        .iter()
        .map(|mirror| status::shown(mirror))
        .collect();
    Ok(Answer::json(&json!({ "items": items })))
}

pub(crate) fn describe(ask: &Ask) -> Result<Answer, Problem> {
    let mirror = ask.desk.mirrors.find(ask.name(0))?;
    Ok(Answer::json(&status::shown(&mirror)))
}

pub(crate) async fn create(ask: Ask) -> Result<Answer, Problem> {
    in_turn(ask, async |ask| {
        let (desk, definition) = (&ask.desk, ask.body_as::<Definition>()?);
        check_name(desk, &definition.name)?;
        let silent = |_| failed(format!("the source did not answer within {PATIENCE:?}"));
        let source = timeout(PATIENCE, Box::pin(try_source(desk, &definition)))
            .await
            .map_err(silent)??;
        let stored = Stored {
            brokers: source.brokers,
            definition,
            cluster: source.cluster,
            acls: BTreeSet::new(),
            moved_groups: BTreeSet::new(),
            switch: None,
        };
        let mirror = Mirror::new(stored.clone());
        save(desk, &mirror, Some(stored)).await?;
        mirror.start(desk);
        let topics: Vec<_> = source.topics.keys().collect();
        Ok(Answer::json(&json!({ "name": mirror.name, "topics": topics })).with_status(201))
    })
    .await
}

pub(crate) async fn delete(ask: Ask) -> Result<Answer, Problem> {
    in_turn(ask, async |ask| {
        let mirror = ask.desk.mirrors.find(ask.name(0))?;
        mirror.stop().await;
        save(&ask.desk, &mirror, None)
            .await
            .inspect_err(|_| mirror.start(&ask.desk))?;
        let topics: Vec<_> = local::mirrored(&ask.desk, &mirror.name)
            .into_iter()
            .map(|topic| topic.view.name)
            .collect();
        Ok(Answer::json(&json!({ "read_only_topics": topics })))
    })
    .await
}

pub(crate) async fn accept_gap(ask: Ask) -> Result<Answer, Problem> {
    let mirror = ask.desk.mirrors.find(ask.name(0))?;
    let gaps = mirror.progress.borrow().gaps.clone();
    mirror.accepted_gaps.borrow_mut().extend(gaps.clone());
    Ok(Answer::json(&json!({ "accepted": gaps })))
}

/// Starts a verification, unless one is running. The mirror's status has the report.
pub(crate) async fn start_verification(ask: Ask) -> Result<Answer, Problem> {
    let mirror = ask.desk.mirrors.find(ask.name(0))?;
    let stop = mirror
        .task
        .borrow()
        .as_ref()
        .map(|(running, _)| running.subscribe());
    let stop = stop.ok_or_else(|| Problem::new(BUSY, "the mirror is being changed"))?;
    if mirror
        .verification
        .borrow()
        .as_ref()
        .is_none_or(|report| report.is_done)
    {
        mirror.verification.replace(Some(verify::Report::default()));
        spawn_local(verify::run(Rc::clone(&ask.desk), mirror, stop));
    }
    describe(&ask)
}

pub(crate) async fn promote(ask: Ask) -> Result<Answer, Problem> {
    in_turn(ask, async |ask| {
        let (desk, name, wanted) = (&ask.desk, ask.name(0), ask.body_as::<Promotion>()?);
        let mirror = match desk.mirrors.find(name) {
            // The mirror was deleted, and left its topics read-only.
            Err(problem)
                if problem.kind == NO_SUCH_MIRROR
                    && wanted.force
                    && !local::mirrored(desk, name).is_empty() =>
            {
                let ends = local::ends(desk, name).await?;
                local::release(desk, name).await?;
                return Ok(Answer::json(&json!({ "switch": ends, "ignored": [] })));
            }
            found => found?,
        };
        let ignored = match mirror.stored().switch {
            Some(_) => Vec::new(),
            None if wanted.force => mirror.progress.borrow().obstacles(),
            None => require_ready(&mirror, &wanted).await.map(|()| Vec::new())?,
        };
        mirror.stop().await;
        let switched = switch(desk, &mirror).await;
        mirror.start(desk);
        switched.map(|()| {
            Answer::json(&json!({ "switch": mirror.stored().switch, "ignored": ignored }))
        })
    })
    .await
}

async fn in_turn(
    ask: Ask,
    change: impl AsyncFnOnce(&Ask) -> Result<Answer, Problem> + 'static,
) -> Result<Answer, Problem> {
    let task = spawn_local(async move {
        let busy = |_| Problem::new(BUSY, "another change of a mirror is running");
        let _turn = timeout(PATIENCE, ask.desk.mirrors.changing.lock())
            .await
            .map_err(busy)?;
        change(&ask).await
    });
    task.await.unwrap_or_else(|_| Err(Ask::no_answer()))
}

fn check_name(desk: &Desk, name: &str) -> Result<(), Problem> {
    if check_topic_name(name).is_err() {
        return Err(Problem::new(
            MIRROR_INVALID,
            "the name of a mirror has 1 to 249 letters, digits, dots, dashes and underscores",
        ));
    }
    if desk.mirrors.find(name).is_ok() {
        return Err(Problem::new(
            MIRROR_EXISTS,
            format!("there is already a mirror `{name}`"),
        ));
    }
    if desk.mirrors.list()?.len() >= MIRRORS_MAX {
        return Err(Problem::new(
            LIMIT_REACHED,
            format!("a broker has at most {MIRRORS_MAX} mirrors"),
        ));
    }
    Ok(())
}

/// Finds the mistakes of a definition while the operator still waits for the answer.
async fn try_source(desk: &Desk, definition: &Definition) -> Result<Source, Problem> {
    check_configs(desk, definition).await?;
    let (_running, stop) = watch::channel(());
    let source: Source = Reader::open(desk, definition, stop)
        .await?
        .ask(&Request::Topics)
        .await?;
    if desk
        .state
        .serving()
        .is_some_and(|serving| serving.cluster == source.cluster)
    {
        return Err(Problem::new(
            MIRROR_INVALID,
            "the source has the cluster id of this broker; --from must name another cluster",
        ));
    }
    if source.topics.is_empty() {
        let patterns = definition.topics.join("`, `");
        return Err(Problem::new(
            MIRROR_INVALID,
            format!(
                "no topic that the mirror may see matches `{patterns}`; a pattern is a regular expression for the whole name"
            ),
        ));
    }
    let mirrored = local::mirrored(desk, &definition.name);
    let here: BTreeMap<_, _> = mirrored
        .iter()
        .map(|topic| (&topic.view.name, topic))
        .collect();
    for (name, topic) in &source.topics {
        let named =
            |problem: Problem| Problem::new(problem.kind, format!("{name}: {}", problem.detail));
        topics::check(desk, (name, topic), here.get(name).copied()).map_err(named)?;
    }
    Ok(source)
}

async fn check_configs(desk: &Desk, definition: &Definition) -> Result<(), Problem> {
    let configs = definition
        .configs
        .iter()
        .map(|(key, value)| (key.clone(), Some(value.clone())))
        .collect();
    let topics = vec![NewTopic {
        configs,
        ..topics::new_topic("rapidmq-mirror-check", 1)
    }];
    let Reply::Topic(TopicReply::Created(each)) = desk
        .cores_as_broker()?
        .ask(TopicCommand::Create {
            topics,
            validate_only: true,
        })
        .await?
    else {
        return Err(Ask::no_answer());
    };
    let mut problems = each
        .into_iter()
        .filter_map(|(_, result)| result.err().map(Problem::from));
    problems
        .find(|problem| problem.kind == INVALID_CONFIG)
        .map_or(Ok(()), Err)
}

/// Judges a round that begins after this call, so it has seen the last records and positions.
async fn require_ready(mirror: &Mirror, wanted: &Promotion) -> Result<(), Problem> {
    let (sender, round) = oneshot::channel();
    mirror.wanted_round.set(Some(sender));
    let obstacles = match timeout(PATIENCE, round).await {
        Ok(Ok(progress)) if wanted.ignore_groups => Progress {
            active_groups: Vec::new(),
            ..progress
        }
        .obstacles(),
        Ok(Ok(progress)) => progress.obstacles(),
        Ok(Err(_)) | Err(_) => vec!["the source does not answer".to_owned()],
    };
    match obstacles.is_empty() {
        true => Ok(()),
        false => Err(Problem::new(MIRROR_NOT_READY, obstacles.join("; "))),
    }
}

/// Saving the ends decides the promotion. If the broker dies after that, the task completes it.
async fn switch(desk: &Desk, mirror: &Rc<Mirror>) -> Result<(), Problem> {
    let stored = mirror.stored();
    if stored.switch.is_none() {
        let switch = Some(local::ends(desk, &mirror.name).await?);
        save(desk, mirror, Some(Stored { switch, ..stored })).await?;
        mirror.progress.take();
    }
    local::release(desk, &mirror.name).await
}
