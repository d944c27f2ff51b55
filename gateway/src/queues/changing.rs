//! An operator's changes of a queue: its rules, its start, its deletion.
//!
//! Owns: the plans of these changes.
//! Never: moves or deletes the queue of a group that has members.
//! Invariants: every part of a change is checked before the first is made.
//! Source: docs/design/gateway.md#queues.

use api::access::{Operation, Resource};
use api::metadata::{ConfigResource, DEDUP_WINDOW, NewTopic, TopicKey, TopicView};
use api::problem::{BAD_BODY, CONTRADICTION, QUEUE_HAS_MEMBERS};
use api::queue::{QueueCommand, QueueView};
use api::{Problem, Reply, TopicCommand, TopicReply};
use model::ids::PartitionId;
use model::offset::{Offset, Position};
use serde::Deserialize;
use serde_json::{Value, json};

use super::settling::milliseconds;
use super::{find, key, look, members, send_all};
use crate::answer::{Answer, problem_json};
use crate::ask::Ask;
use crate::body::Whole;
use crate::changes::Undo;
use crate::configs::{self, Settings};
use crate::cores::Cores;
use crate::desk::Desk;
use crate::places;
use crate::topics::{self, is_dry_run, plan, step};

/// The group config that names its dead-letter topic.
pub(crate) const DEAD_LETTER_TOPIC: &str = "errors.deadletterqueue.topic.name";
/// The topic config that lets queues write dead letters there.
const TAKES_DEAD_LETTERS: &str = "errors.deadletterqueue.group.enable";

#[derive(Debug, Deserialize)]
#[serde(deny_unknown_fields)]
struct Rules {
    dead_letters: Option<String>,
    backoff: Option<String>,
    backoff_max: Option<String>,
    attempts: Option<Whole>,
    lock: Option<String>,
    #[serde(default)]
    configs: Settings,
}

impl Rules {
    /// The group configs that they stand for. An explicit config wins.
    fn settings(self) -> Result<Settings, Problem> {
        let mut all = Settings::new();
        let times = [
            ("backoff", self.backoff, "rapidmq.retry.backoff.ms"),
            (
                "backoff_max",
                self.backoff_max,
                "rapidmq.retry.backoff.max.ms",
            ),
            ("lock", self.lock, "share.record.lock.duration.ms"),
        ];
        for (name, text, config) in times {
            if let Some(text) = text {
                all.insert(
                    config.to_owned(),
                    json!(milliseconds((name, &text), BAD_BODY)?),
                );
            }
        }
        if let Some(Whole(attempts)) = self.attempts {
            all.insert("share.delivery.count.limit".to_owned(), json!(attempts));
        }
        if let Some(topic) = self.dead_letters {
            let topic = Some(topic).filter(|topic| !topic.is_empty());
            // Without a copy, a dead letter is useless once retention has removed its record.
            let copies = json!(topic.as_ref().map(|_| true));
            all.insert(
                "errors.deadletterqueue.copy.record.enable".to_owned(),
                copies,
            );
            all.insert(DEAD_LETTER_TOPIC.to_owned(), json!(topic));
        }
        all.extend(self.configs);
        Ok(all)
    }
}

/// `PATCH /v1/queues/{topic}/{group}`: sets configs of the group, and prepares its dead-letter topic.
///
/// # Errors
/// The broker refuses a value, or the dead-letter topic.
pub(crate) async fn alter(ask: Ask) -> Result<Answer, Problem> {
    let topic = topics::find(&ask.visitor, ask.name(0))?;
    let rules: Rules = ask.body_as()?;
    let letters = rules.dead_letters.clone().filter(|name| !name.is_empty());
    let (settings, is_dry_run) = (rules.settings()?, is_dry_run(&ask.query)?);
    if settings
        .get(DEAD_LETTER_TOPIC)
        .is_some_and(|name| *name == *topic.name)
    {
        let detail = format!(
            "the queue would take its own dead letters from `{}`",
            topic.name
        );
        return Err(Problem::new(CONTRADICTION, detail));
    }
    let (cores, resource) = (
        ask.visitor.cores()?,
        ConfigResource::Group(ask.name(1).to_owned()),
    );
    let (mut steps, before) = configs::prepare(&cores, &resource, &settings).await?;
    let lacks = match &letters {
        Some(name) => lack(&ask, name)?.map(|lack| (name.as_str(), lack)),
        None => None,
    };
    if let Some((name, lack)) = lacks {
        lack.mend(&cores, (name, true)).await?;
        steps.insert(
            0,
            step(
                &format!("topic {name}"),
                &Value::Null,
                &json!(name),
                lack.effect(),
            ),
        );
    }
    if is_dry_run || steps.is_empty() {
        return Ok(plan(&steps));
    }
    if let Some((name, lack)) = lacks {
        lack.mend(&cores, (name, false)).await?;
    }
    configs::set(&cores, (&resource, &settings, false)).await?;
    let what = format!("changed the rules of group {}", ask.name(1));
    Ok(changed(
        &ask,
        &steps,
        what,
        Undo::Configs { resource, before },
    ))
}

/// Why a topic cannot take dead letters yet.
#[derive(Clone, Copy, Debug)]
enum Lack {
    Topic,
    Config,
}

fn lack(ask: &Ask, name: &str) -> Result<Option<Lack>, Problem> {
    ask.visitor
        .require(Operation::Describe, Resource::Topic(name))?;
    if ask.desk.topic(name).is_none() {
        return Ok(Some(Lack::Topic));
    }
    Ok((!takes_dead_letters(&ask.desk, name)).then_some(Lack::Config))
}

/// Whether queues may write dead letters to a topic.
pub(crate) fn takes_dead_letters(desk: &Desk, name: &str) -> bool {
    let all = desk.state.catalogue().map(|all| all.dead_letter_topics());
    all.iter().flatten().any(|topic| topic.name == name)
}

impl Lack {
    const fn effect(self) -> &'static str {
        match self {
            Self::Topic => "is created for dead letters",
            Self::Config => "takes dead letters from now on",
        }
    }

    async fn mend(self, cores: &Cores, (name, validate_only): (&str, bool)) -> Result<(), Problem> {
        if let Self::Config = self {
            let settings = Settings::from([(TAKES_DEAD_LETTERS.to_owned(), json!(true))]);
            let resource = ConfigResource::Topic(name.to_owned());
            return configs::set(cores, (&resource, &settings, validate_only)).await;
        }
        let window = model::limits::dedup::WINDOW_MS_MAX.to_string();
        let topics = vec![NewTopic {
            name: name.to_owned(),
            partitions: Some(1),
            replication_factor: None,
            assignment: Vec::new(),
            configs: [
                (TAKES_DEAD_LETTERS, "true"),
                (DEDUP_WINDOW, &window),
                ("rapidmq.durability", "disk"),
            ]
            .map(|(key, value)| (key.to_owned(), Some(value.to_owned())))
            .into(),
        }];
        match cores
            .ask(TopicCommand::Create {
                topics,
                validate_only,
            })
            .await?
        {
            Reply::Topic(TopicReply::Created(mut topics)) if !topics.is_empty() => {
                Ok(topics.swap_remove(0).1.map(drop)?)
            }
            _ => Err(Ask::no_answer()),
        }
    }
}

fn changed(ask: &Ask, steps: &[Value], what: String, undo: Undo) -> Answer {
    let change = ask.desk.changes.note(&ask.visitor, what, undo);
    Answer::json(&json!({ "plan": steps, "change": change }))
}

#[derive(Debug, Deserialize)]
#[serde(deny_unknown_fields)]
struct Start {
    at: String,
}

/// `POST /v1/queues/{topic}/{group}/start`: creates the queue at a position, or moves it there.
///
/// # Errors
/// The position is wrong, the group has members, or a partition has no leader.
pub(crate) async fn start(ask: Ask) -> Result<Answer, Problem> {
    let topic = topics::find(&ask.visitor, ask.name(0))?;
    let Start { at } = ask.body_as()?;
    let positions = positions(&ask, &topic, &at).await?;
    let (cores, queue) = (ask.visitor.cores()?, look(&ask, &topic).await?);
    let (mut steps, mut commands) = (Vec::new(), Vec::new());
    for (partition, position) in positions {
        let start = places::resolve(&cores, (&TopicKey::Id(topic.id), partition), position).await?;
        let before = queue.parts.iter().find(|(own, _)| *own == partition);
        let before = before.map(|(_, view)| view);
        let (what, was) = (
            format!("{}/{partition}", topic.name),
            before.map(|view| view.start.get()),
        );
        steps.push(step(
            &what,
            &json!(was),
            &json!(start.get()),
            &effect(before, start),
        ));
        let queue = key(&topic, partition, ask.name(1));
        commands.push(QueueCommand::SetStart { queue, start });
    }
    carry_out(
        &ask,
        (&steps, commands),
        format!("moved queue {} to {at}", queue.name),
    )
    .await
}

async fn positions(
    ask: &Ask,
    topic: &TopicView,
    at: &str,
) -> Result<Vec<(PartitionId, Position)>, Problem> {
    let partitions = topic.partitions.iter().map(|one| one.partition);
    let place =
        places::parse_place(at, None).map_err(|problem| Problem::new(BAD_BODY, problem.detail))?;
    let positions = places::Positions::of(&ask.visitor, &topic.name, &place).await?;
    Ok(partitions.map(|one| (one, positions.get(one))).collect())
}

/// What a new start does to a queue, in words.
fn effect(before: Option<&QueueView>, start: Offset) -> String {
    let Some(view) = before else {
        return "begins here".to_owned();
    };
    let (old, new) = (view.start.get(), start.get());
    let finished = view
        .finished
        .iter()
        .map(|(first, last)| (first.get(), last.get() + 1));
    let above: u64 = finished
        .clone()
        .map(|(first, end)| end.saturating_sub(first.max(new)))
        .sum();
    let below: u64 = finished
        .map(|(first, end)| end.min(new).saturating_sub(first))
        .sum();
    let effects = [
        (old.saturating_sub(new) + above, "brings back", "records"),
        (
            new.saturating_sub(old).saturating_sub(below),
            "skips",
            "unfinished records",
        ),
        (view.locked, "ends", "locks"),
    ];
    let said = effects.iter().filter(|(count, ..)| *count > 0);
    let said: Vec<String> = said
        .map(|(count, verb, noun)| format!("{verb} {count} {noun}"))
        .collect();
    match said.is_empty() {
        true => "stays where it is".to_owned(),
        false => said.join(", "),
    }
}

/// `DELETE /v1/queues/{topic}/{group}`.
///
/// # Errors
/// There is no such queue, or its group has members.
pub(crate) async fn delete(ask: Ask) -> Result<Answer, Problem> {
    let topic = topics::find(&ask.visitor, ask.name(0))?;
    let queue = find(&ask, &topic).await?;
    let (unfinished, waiting) = (
        queue.sum(|view| view.lag),
        queue.sum(|view| view.dead_letters_waiting),
    );
    let letters = match waiting {
        0 => String::new(),
        count => format!(", and {count} dead letters that are not written yet"),
    };
    let effect =
        format!("forgets {unfinished} unfinished records{letters}; the topic keeps its records");
    let steps = [step(
        &format!("queue {}", queue.name),
        &json!(unfinished),
        &Value::Null,
        &effect,
    )];
    let all = topic.partitions.iter();
    let commands = all.map(|one| QueueCommand::Delete(key(&topic, one.partition, ask.name(1))));
    carry_out(
        &ask,
        (&steps, commands.collect()),
        format!("deleted queue {}", queue.name),
    )
    .await
}

/// Shows a plan with its obstacle, or carries it out. A change that fails halfway can be repeated.
async fn carry_out(
    ask: &Ask,
    (steps, commands): (&[Value], Vec<QueueCommand>),
    what: String,
) -> Result<Answer, Problem> {
    let members = members(ask).await?;
    let obstacle = members.first().map(|one| {
        let (count, host) = (members.len(), &one.client_host);
        Problem::new(
            QUEUE_HAS_MEMBERS,
            format!("group `{}` has {count} members, one at {host}", ask.name(1)),
        )
    });
    if is_dry_run(&ask.query)? {
        let problem = obstacle.map(|problem| problem_json(&problem, None));
        return Ok(Answer::json(&json!({ "plan": steps, "problem": problem })));
    }
    obstacle.map_or(Ok(()), Err)?;
    let replies = send_all(&*ask.visitor.cores()?, commands).await;
    let done = replies.iter().filter(|reply| reply.is_ok()).count();
    match replies.into_iter().find_map(Result::err) {
        None => Ok(changed(ask, steps, what, Undo::Never)),
        Some(problem) if done == 0 => Err(problem),
        Some(Problem { kind, detail }) => {
            let detail = format!("{detail}; {done} partitions were changed, so repeat the request");
            Err(Problem::new(kind, detail))
        }
    }
}
