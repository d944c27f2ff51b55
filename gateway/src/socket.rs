//! `GET /v1/socket`: everything over one connection.
//!
//! Owns: conversations in JSON: records and queues against credit, commits, writes, values that are watched.
//! Never: sends more records than the client granted; has an operation of its own: it asks those of HTTP.
//! Invariants: every answer carries the number of its question; a subscription ends with `done` or a problem.
//! Source: docs/design/gateway.md#records, docs/design/gateway.md#grpc; RFC 6455.

mod replay;
mod subscription;
mod work;

use std::cell::RefCell;
use std::collections::BTreeMap;
use std::pin::pin;
use std::rc::Rc;
use std::sync::Arc;
use std::time::Duration;

use api::Problem;
use api::access::Operation;
use api::problem::{BAD_BODY, BUSY, UNKNOWN_PARTITION};
use bytes::Bytes;
use futures_util::{SinkExt, StreamExt};
use hyper::header::{
    CONNECTION, HeaderValue, SEC_WEBSOCKET_ACCEPT, SEC_WEBSOCKET_KEY, SEC_WEBSOCKET_PROTOCOL,
    UPGRADE,
};
use hyper::{Method, Request, Response, StatusCode};
use hyper_util::rt::TokioIo;
use model::limits::http::{QUESTIONS_MAX, SOCKET_BYTES_MAX, SUBSCRIPTIONS_MAX};
use serde::Deserialize;
use serde_json::value::RawValue;
use serde_json::{Value, json};
use tokio::sync::mpsc::{self, Sender};
use tokio::sync::{OwnedSemaphorePermit, Semaphore, watch};
use tokio::task::{AbortHandle, spawn_local};
use tokio::time::{Instant, sleep_until};
use tokio_tungstenite::WebSocketStream;
use tokio_tungstenite::tungstenite::handshake::derive_accept_key;
use tokio_tungstenite::tungstenite::protocol::{Role, WebSocketConfig};
use tokio_tungstenite::tungstenite::{Message, Utf8Bytes};

use crate::access::Visitor;
use crate::answer::{Sent, problem_json};
use crate::desk::Desk;
use crate::either::{Either, either};
use crate::offsets::{self, Committed};
use crate::query::encode;
use crate::state::Phase;
use crate::{records, routes, topics, untaken};
use subscription::Subscription;

/// The WebSocket subprotocol, which a client may name.
const PROTOCOL: &str = "rapidmq.v1+json";
/// Idle time before a ping. After twice this time the client counts as gone.
pub(crate) const SILENCE_MAX: Duration = Duration::from_secs(15);
/// How often watched values are polled.
const WATCH_PAUSE: Duration = Duration::from_secs(1);

/// A question. `id` is the client's, and every answer has it.
#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct Question {
    id: u64,
    #[serde(default)]
    subscribe: Option<Subscribe>,
    /// Credit for this many more records.
    #[serde(default)]
    credit: Option<u64>,
    #[serde(default)]
    commit: Option<Commit>,
    #[serde(default)]
    produce: Option<Produce>,
    #[serde(default)]
    take: Option<work::Work>,
    #[serde(default)]
    settle: Option<work::Settle>,
    /// An HTTP path whose response is sent whenever it changes.
    #[serde(default)]
    watch: Option<String>,
    /// An order for a replay.
    #[serde(default)]
    steer: Option<String>,
    #[serde(default)]
    cancel: bool,
}

#[derive(Deserialize)]
struct Subscribe {
    topic: String,
    #[serde(default)]
    replay: Option<replay::Wish>,
    /// Parameters of a read.
    #[serde(flatten)]
    wishes: BTreeMap<String, Value>,
}

/// A place for a group without members.
#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct Commit {
    group: String,
    topic: String,
    cursor: String,
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct Produce {
    topic: String,
    records: Box<RawValue>,
    #[serde(default)]
    acks: Option<String>,
}

/// For the fuzzer: a message is a question or is refused.
pub(crate) fn check(message: &[u8]) {
    drop(serde_json::from_slice::<Question>(message));
}

/// Turns the connection into a socket.
///
/// # Errors
/// The request is not a handshake, or the socket limit is reached.
pub(crate) fn open<B>(
    visitor: Rc<Visitor>,
    mut request: Request<B>,
) -> Result<Response<Sent>, Problem> {
    let headers = request.headers();
    let key = headers
        .get(SEC_WEBSOCKET_KEY)
        .filter(|_| headers.contains_key(UPGRADE));
    let key = key.ok_or_else(|| Problem::new(BAD_BODY, "this path is for WebSocket clients"))?;
    let accept = derive_accept_key(key.as_bytes());
    let named = headers
        .get(SEC_WEBSOCKET_PROTOCOL)
        .and_then(|value| value.to_str().ok());
    let is_named = named.is_some_and(|all| all.split(',').any(|one| one.trim() == PROTOCOL));
    if visitor.desk.sockets.available_permits() == 0 {
        return Err(Problem::new(BUSY, "the limit of open sockets is reached"));
    }
    let claim = visitor
        .share
        .as_ref()
        .map(|share| share.socket())
        .transpose()?;
    let upgraded = hyper::upgrade::on(&mut request);
    spawn_local(async move {
        let _claim = claim;
        let Ok(_seat) = visitor.desk.sockets.try_acquire() else {
            return;
        };
        if let Ok(upgraded) = upgraded.await {
            let config = WebSocketConfig::default()
                .max_message_size(Some(SOCKET_BYTES_MAX))
                .max_frame_size(Some(SOCKET_BYTES_MAX));
            let stream = WebSocketStream::from_raw_socket(
                TokioIo::new(upgraded),
                Role::Server,
                Some(config),
            )
            .await;
            converse(&visitor, stream).await;
        }
    });
    let mut response = Response::new(Sent::Whole(Bytes::new()));
    *response.status_mut() = StatusCode::SWITCHING_PROTOCOLS;
    let headers = response.headers_mut();
    headers.insert(CONNECTION, HeaderValue::from_static("upgrade"));
    headers.insert(UPGRADE, HeaderValue::from_static("websocket"));
    headers.extend(
        HeaderValue::try_from(accept)
            .ok()
            .map(|accept| (SEC_WEBSOCKET_ACCEPT, accept)),
    );
    if is_named {
        headers.insert(SEC_WEBSOCKET_PROTOCOL, HeaderValue::from_static(PROTOCOL));
    }
    Ok(response)
}

/// The running tasks of a client.
pub(crate) struct Talk {
    desk: Rc<Desk>,
    visitor: Rc<Visitor>,
    /// Responses count against the memory budget until the client reads them.
    answers: Sender<Bytes>,
    asking: Arc<Semaphore>,
    running: RefCell<BTreeMap<u64, (Rc<Subscription>, AbortHandle)>>,
}

type Stream = WebSocketStream<TokioIo<hyper::upgrade::Upgraded>>;

async fn converse(visitor: &Rc<Visitor>, stream: Stream) {
    let (mut sink, mut source) = stream.split();
    let (answers, mut queue) = mpsc::channel::<Bytes>(4);
    let talk = Talk::open(visitor, answers);
    let mut phases = visitor.desk.state.phases();
    let mut last_message = pin!(async {
        let stop = phases.wait_for(|phase| *phase == Phase::Stopping);
        match either(stop, visitor.revoked(|| visitor.check())).await {
            Either::First(_) => json!({ "done": "stopping" }),
            Either::Second(problem) => json!({ "problem": problem_json(&problem, None) }),
        }
    });
    let mut heard = Instant::now();
    let mut is_asked = false;
    loop {
        let deadline = heard + SILENCE_MAX * if is_asked { 2 } else { 1 };
        // Stop reading from a client that does not read its responses.
        let hear = async { (talk.turn().await, source.next().await) };
        // Check for the end first, so that a busy client cannot postpone it.
        let next = either(
            last_message.as_mut(),
            either(either(hear, queue.recv()), sleep_until(deadline)),
        );
        let next = match next.await {
            Either::First(last) => {
                talk.end();
                sink.send(Message::text(last.to_string())).await.ok();
                break;
            }
            Either::Second(next) => next,
        };
        match next {
            Either::First(Either::First((turn, Some(Ok(message))))) => {
                (heard, is_asked) = (Instant::now(), false);
                match message {
                    Message::Text(text) => Rc::clone(&talk).handle_request(text.as_str(), turn),
                    Message::Close(_) => break,
                    // Answers to pings are made by the library.
                    _ => {}
                }
            }
            Either::First(Either::First(_)) => break,
            Either::First(Either::Second(answer)) => {
                let answer = Utf8Bytes::try_from(answer.unwrap_or_default());
                if sink
                    .send(Message::Text(answer.unwrap_or_default()))
                    .await
                    .is_err()
                {
                    break;
                }
            }
            Either::Second(()) if is_asked => break,
            Either::Second(()) => {
                is_asked = true;
                if sink.send(Message::Ping(Bytes::new())).await.is_err() {
                    break;
                }
            }
        }
    }
    talk.end();
    sink.close().await.ok();
}

impl Talk {
    /// Answers go to `answers`, as text.
    pub(crate) fn open(visitor: &Rc<Visitor>, answers: Sender<Bytes>) -> Rc<Self> {
        Rc::new(Self {
            desk: Rc::clone(&visitor.desk),
            visitor: Rc::clone(visitor),
            answers,
            asking: Arc::new(Semaphore::new(QUESTIONS_MAX)),
            running: RefCell::default(),
        })
    }

    /// Waits until one more question can be answered.
    pub(crate) async fn turn(&self) -> Option<OwnedSemaphorePermit> {
        Arc::clone(&self.asking).acquire_owned().await.ok()
    }

    /// Waits until the client has stopped receiving.
    pub(crate) async fn left(&self) {
        self.answers.closed().await;
    }

    /// Ends all tasks of the client.
    pub(crate) fn end(&self) {
        for (_, task) in self.running.borrow().values() {
            task.abort();
        }
    }

    /// Handles a request. Slow ones run concurrently.
    pub(crate) fn handle_request(self: Rc<Self>, text: &str, turn: Option<OwnedSemaphorePermit>) {
        let question: Question = match serde_json::from_str(text) {
            Ok(question) => question,
            Err(error) => {
                let problem = Problem::new(BAD_BODY, error.to_string());
                spawn_local(async move {
                    let _turn = turn;
                    self.refuse(None, &problem).await;
                });
                return;
            }
        };
        let id = question.id;
        if let Some((subscription, _)) = self.running.borrow().get(&id) {
            question.credit.inspect(|more| subscription.grant(*more));
            replay::steer(subscription, question.steer.as_deref());
        }
        let verdicts = question.settle.as_ref().map(|_| self.announce_verdicts());
        if question.cancel
            && let Some((_, task)) = self.running.borrow_mut().remove(&id)
        {
            task.abort();
            let talk = Rc::clone(&self);
            spawn_local(async move {
                talk.send_message(Some(id), "done", "\"cancelled\"")
                    .await
                    .ok()
            });
        }
        if question.subscribe.is_none() && question.watch.is_none() && question.take.is_none() {
            spawn_local(async move {
                let _turn = turn;
                self.answer(question, verdicts).await;
            });
            return;
        }
        self.begin(question, turn);
    }

    /// Begins a subscription, a worker or a watch.
    fn begin(self: Rc<Self>, question: Question, turn: Option<OwnedSemaphorePermit>) {
        let id = question.id;
        if self.running.borrow().len() >= SUBSCRIPTIONS_MAX
            || self.running.borrow().contains_key(&id)
        {
            let problem = Problem::new(
                BUSY,
                format!("{id} runs already, or {SUBSCRIPTIONS_MAX} others do"),
            );
            spawn_local(async move {
                let _turn = turn;
                self.refuse(Some(id), &problem).await;
            });
            return;
        }
        let subscription = Rc::new(Subscription::new(question.credit.unwrap_or(0)));
        let (talk, own) = (Rc::clone(&self), Rc::clone(&subscription));
        let task = spawn_local(async move {
            let ended = match (question.subscribe, question.watch) {
                (Some(subscribe), _) => {
                    let topic = subscribe.topic.clone();
                    let following = Box::pin(talk.subscribe(id, subscribe, &own));
                    talk.visitor
                        .while_allowed(Operation::Read, &topic, following)
                        .await
                }
                (None, Some(path)) => talk.watch(id, &path).await,
                (None, None) => match question.take {
                    Some(work) => Box::pin(talk.work(id, work, &own)).await,
                    None => Ok(()),
                },
            };
            if let Err(problem) = ended {
                talk.refuse(Some(id), &problem).await;
            }
            talk.running.borrow_mut().remove(&id);
        });
        self.running
            .borrow_mut()
            .insert(id, (subscription, task.abort_handle()));
    }

    /// Sends a message, waiting until the client has read earlier ones.
    ///
    /// # Errors
    /// Clients left too much untaken.
    async fn send_message(&self, id: Option<u64>, name: &str, data: &str) -> Result<(), Problem> {
        let text = untaken::count(&self.desk, said(id, name, data))?;
        // The client may be gone.
        self.answers.send(text).await.ok();
        Ok(())
    }

    async fn refuse(&self, id: Option<u64>, problem: &Problem) {
        let text = said(id, "problem", &problem_json(problem, None).to_string());
        self.answers.send(text).await.ok();
    }

    /// Handles a request with a single response.
    async fn answer(&self, question: Question, verdicts: Option<Vec<watch::Receiver<()>>>) {
        let id = question.id;
        let answered = match (question.produce, question.commit) {
            (Some(produce), _) => {
                let acks = produce.acks.as_deref().unwrap_or("all");
                let body = format!(r#"{{"records":{}}}"#, produce.records.get());
                let address = format!(
                    "/v1/topics/{}/records?acks={}",
                    encode(&produce.topic),
                    encode(acks)
                );
                self.ask((&Method::POST, &address), body).await
            }
            (None, Some(commit)) => self.commit(&commit).await,
            (None, None) => match question.settle {
                Some(settle) => self.settle(settle).await,
                None => return,
            },
        };
        drop(verdicts);
        let told = match answered {
            Ok(answer) => {
                self.send_message(Some(id), "answer", answer.trim_end())
                    .await
            }
            Err(problem) => Err(problem),
        };
        if let Err(problem) = told {
            self.refuse(Some(id), &problem).await;
        }
    }

    /// Commits a reader's position. Commits are too frequent for the undo history.
    async fn commit(&self, commit: &Commit) -> Result<String, Problem> {
        let topic = topics::find(&self.visitor, &commit.topic)?;
        let cursor = records::parse(&commit.cursor)?;
        let is_there = |partition| {
            topic
                .partitions
                .iter()
                .any(|one| one.partition == partition)
        };
        if let Some(partition) = cursor.keys().find(|partition| !is_there(**partition)) {
            let detail = format!("{} has no partition {partition}", topic.name);
            return Err(Problem::new(UNKNOWN_PARTITION, detail));
        }
        let places = cursor.into_iter().map(|(partition, offset)| Committed {
            topic: topic.name.clone(),
            partition,
            offset: i64::try_from(offset.get()).ok(),
        });
        let places: Vec<_> = places.collect();
        let count = places.len();
        offsets::commit(&commit.group, &*self.visitor.cores()?, places).await?;
        Ok(json!({ "committed": count }).to_string())
    }

    async fn ask(&self, to: (&Method, &str), body: String) -> Result<String, Problem> {
        let answer = routes::ask_inside(&self.visitor, to, body).await?;
        Ok(String::from_utf8_lossy(&answer.text).into_owned())
    }

    /// Sends a path's response whenever it changes.
    async fn watch(&self, id: u64, address: &str) -> Result<(), Problem> {
        let mut before = String::new();
        loop {
            let answer = self.ask((&Method::GET, address), String::new()).await?;
            if answer != before {
                self.send_message(Some(id), "values", answer.trim_end())
                    .await?;
                before = answer;
            }
            tokio::time::sleep(WATCH_PAUSE).await;
        }
    }
}

/// A message to a client.
fn said(id: Option<u64>, name: &str, data: &str) -> Bytes {
    let id = id.map_or_else(String::new, |id| format!(r#""id":{id},"#));
    format!(r#"{{{id}"{name}":{data}}}"#).into()
}
