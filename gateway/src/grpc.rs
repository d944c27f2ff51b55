//! gRPC on the same port, for services in any language.
//!
//! Owns: messages in protobuf, to and from those of HTTP.
//! Never: has an operation of its own: it calls the HTTP operations, so that all front ends agree.
//! Invariants: tonic's futures may change threads, ours may not: calls come through a channel.
//! Source: docs/design/gateway.md#grpc; the specification "gRPC over HTTP2".

mod messages;
pub(crate) mod metered;
#[expect(
    clippy::all,
    clippy::allow_attributes,
    clippy::allow_attributes_without_reason,
    clippy::excessive_nesting,
    clippy::too_many_lines,
    unreachable_pub,
    unused_qualifications,
    reason = "made by gateway/proto"
)]
#[path = "grpc/generated/rapidmq.v1.rs"]
mod proto;
mod queues;

use std::pin::{Pin, pin};
use std::rc::Rc;
use std::sync::Arc;
use std::time::Duration;

use api::Problem;
use api::problem::BUSY;
use bytes::Bytes;
use hyper::Method;
use hyper::rt::Executor;
use hyper::server::conn::http2;
use hyper::service::{Service, service_fn};
use hyper_util::rt::{TokioIo, TokioTimer};
use hyper_util::service::TowerToHyperService;
use model::limits::http::{
    ANSWER_TIME_MAX, BODY_TIME_MAX, GRPC_BYTES_MAX, GRPC_CALL_WINDOW_BYTES, GRPC_STRANGER_PLACES,
    GRPC_STREAMS_MAX, GRPC_WINDOW_BYTES,
};
use tokio::sync::{mpsc, oneshot};
use tokio::task::spawn_local;
use tokio::time::timeout;
use tokio_stream::wrappers::ReceiverStream;
use tokio_stream::{Stream, StreamExt};
use tonic::service::Routes;
use tonic::{Request, Response, Status, Streaming};

use crate::access::{Peer, Visitor};
use crate::answer::problem_json;
use crate::connection::Wire;
use crate::either::{Either, either};
use crate::routes;
use crate::socket::{SILENCE_MAX, Talk};
use metered::Metered;
use proto::records_server::{Records, RecordsServer};
use proto::{
    FetchRequest, FetchResponse, ProduceRequest, ProduceResponse, StreamRequest, StreamResponse,
};

/// Every message and service, for clients that ask for them.
const DESCRIPTOR: &[u8] = include_bytes!("grpc/generated/descriptor.bin");

/// How often the call of a client that only listens is checked for tasks that still run.
const LEFT_PAUSE: Duration = Duration::from_millis(200);

/// Bytes of a health check, which needs no login and names one service.
const HEALTH_BYTES_MAX: usize = 1_024;

/// A call's request to the HTTP thread.
enum Call {
    Ask {
        method: Method,
        address: String,
        body: String,
        answer: oneshot::Sender<Result<Bytes, Status>>,
    },
    Talk {
        questions: mpsc::Receiver<String>,
        answers: mpsc::Sender<Bytes>,
        /// Ends the call with an error.
        end: mpsc::Sender<Status>,
    },
}

/// The channel from tonic's futures to the thread. A request gets one with its login, and acts
/// under that login.
#[derive(Clone)]
struct Door(mpsc::Sender<Call>);

/// The service `rapidmq.v1.Records`.
struct RecordsService;

#[derive(Clone, Copy)]
struct OnThisThread;

impl<F: Future + 'static> Executor<F> for OnThisThread {
    fn execute(&self, future: F) {
        spawn_local(async move { drop(future.await) });
    }
}

/// Answers a client that speaks HTTP/2.
pub(crate) async fn converse(stream: Box<dyn Wire>, peer: &Rc<Peer>) {
    peer.take_places(GRPC_STRANGER_PLACES - 1);
    let records = RecordsServer::new(RecordsService)
        .max_decoding_message_size(GRPC_BYTES_MAX)
        .max_encoding_message_size(GRPC_BYTES_MAX);
    let (health, health_service) = tonic_health::server::health_reporter();
    health.set_serving::<RecordsServer<RecordsService>>().await;
    let mut routes = Routes::new(records)
        .add_service(health_service.max_decoding_message_size(HEALTH_BYTES_MAX));
    let reflection = || {
        tonic_reflection::server::Builder::configure()
            .register_encoded_file_descriptor_set(DESCRIPTOR)
    };
    if let Ok(service) = reflection().build_v1() {
        routes = routes.add_service(service);
    }
    // The reflection version that older clients, such as grpcurl before 2024, use.
    if let Ok(service) = reflection().build_v1alpha() {
        routes = routes.add_service(service);
    }
    let routes = TowerToHyperService::new(routes.prepare());
    let service = service_fn(|mut request: hyper::Request<hyper::body::Incoming>| {
        let (routes, peer) = (routes.clone(), Rc::clone(peer));
        async move {
            let mut share = None;
            if !request.uri().path().starts_with("/grpc.health.v1.Health/") {
                let visitor = match peer.identify(request.headers()).await {
                    Ok(visitor) => visitor,
                    Err(problem) => return Ok(status(&problem).into_http()),
                };
                share.clone_from(&visitor.share);
                let (door, calls) = mpsc::channel(1);
                request.extensions_mut().insert(Door(door));
                spawn_local(carry_out(visitor, calls));
            }
            // A message is whole in memory before its topic is known.
            if !request.uri().path().ends_with("/Produce") {
                let budgets = share
                    .iter()
                    .flat_map(|share| [&share.grpc_bytes, &peer.desk.grpc_bytes]);
                let budgets = budgets.map(Arc::clone).collect();
                return routes
                    .call(request.map(|body| Metered::new(body, budgets)))
                    .await;
            }
            let _own_turn = match &share {
                Some(share) => share.grpc_writes.acquire().await.ok(),
                None => None,
            };
            let _turn = peer.desk.grpc_writes.acquire().await;
            let answered = timeout(BODY_TIME_MAX + ANSWER_TIME_MAX, routes.call(request)).await;
            answered.unwrap_or_else(|_| {
                Ok(Status::deadline_exceeded("the message came too slowly").into_http())
            })
        }
    });
    let served = http2::Builder::new(OnThisThread)
        .timer(TokioTimer::new())
        // A worker on a dead host would otherwise keep its records, and take more.
        .keep_alive_interval(SILENCE_MAX)
        .keep_alive_timeout(SILENCE_MAX)
        .max_concurrent_streams(GRPC_STREAMS_MAX)
        .initial_stream_window_size(GRPC_CALL_WINDOW_BYTES)
        .initial_connection_window_size(GRPC_WINDOW_BYTES)
        .serve_connection(TokioIo::new(stream), service);
    let mut served = pin!(served);
    if let Either::Second(()) = either(served.as_mut(), peer.overdue()).await {
        served.as_mut().graceful_shutdown();
        // Its errors are the client's.
        drop(served.await);
    }
}

async fn carry_out(visitor: Rc<Visitor>, mut calls: mpsc::Receiver<Call>) {
    match calls.recv().await {
        None => {}
        Some(Call::Ask {
            method,
            address,
            body,
            mut answer,
        }) => {
            let ask = Box::pin(routes::ask_inside(&visitor, (&method, &address), body));
            // Stop the work if the caller has gone.
            let Either::First(answered) = either(ask, answer.closed()).await else {
                return;
            };
            let answered = answered
                .map(|answer| answer.text)
                .map_err(|problem| status(&problem));
            // The client may be gone.
            answer.send(answered).ok();
        }
        Some(Call::Talk {
            questions,
            answers,
            end,
        }) => {
            let talk = Talk::open(&visitor, answers);
            let left = Rc::downgrade(&talk);
            let revoked = visitor.revoked(|| visitor.check());
            if let Either::First(problem) = either(revoked, handle_requests(talk, questions)).await
            {
                left.upgrade().inspect(|talk| talk.end());
                end.send(status(&problem)).await.ok();
            }
        }
    }
}

async fn handle_requests(talk: Rc<Talk>, mut questions: mpsc::Receiver<String>) {
    while let Some(question) = questions.recv().await {
        let turn = talk.turn().await;
        Rc::clone(&talk).handle_request(&question, turn);
    }
    // A client that has finished sending may still wait for answers. Its running tasks keep the
    // conversation alive.
    let left = Rc::downgrade(&talk);
    drop(talk);
    while let Some(talk) = left.upgrade() {
        if timeout(LEFT_PAUSE, talk.left()).await.is_ok() {
            return talk.end();
        }
    }
}

/// A problem as a gRPC status; its details are a `Problem`.
fn status(problem: &Problem) -> Status {
    let code = match problem.kind.status {
        400 | 405 | 413 | 431 => tonic::Code::InvalidArgument,
        401 => tonic::Code::Unauthenticated,
        403 => tonic::Code::PermissionDenied,
        404 => tonic::Code::NotFound,
        409 => tonic::Code::FailedPrecondition,
        429 | 507 => tonic::Code::ResourceExhausted,
        503 => tonic::Code::Unavailable,
        504 => tonic::Code::DeadlineExceeded,
        _ => tonic::Code::Internal,
    };
    let text = format!(
        "[{}] {}; {}",
        problem.kind.code, problem.detail, problem.kind.fix
    );
    let details = messages::problem(&problem_json(problem, None));
    Status::with_details(code, text, prost::Message::encode_to_vec(&details).into())
}

impl Door {
    fn of<T>(request: &Request<T>) -> Result<Self, Status> {
        let door = request.extensions().get().cloned();
        door.ok_or_else(|| Status::unauthenticated("the call has no login"))
    }

    async fn ask(
        &self,
        method: Method,
        address: String,
        body: String,
    ) -> Result<serde_json::Value, Status> {
        let (answer, answered) = oneshot::channel();
        let call = Call::Ask {
            method,
            address,
            body,
            answer,
        };
        let gone = || status(&Problem::new(BUSY, "the broker stops"));
        self.0.send(call).await.map_err(|_| gone())?;
        let text = answered.await.map_err(|_| gone())??;
        serde_json::from_slice(&text).map_err(|error| Status::internal(error.to_string()))
    }
}

#[tonic::async_trait]
impl Records for RecordsService {
    async fn produce(
        &self,
        request: Request<ProduceRequest>,
    ) -> Result<Response<ProduceResponse>, Status> {
        let key = request.metadata().get(crate::records::IDEMPOTENCY_KEY);
        let key = key.map(|key| crate::query::encode(key.to_str().unwrap_or_default()));
        let (door, request) = (Door::of(&request)?, request.into_inner());
        let address = format!(
            "{}?acks={}{}",
            messages::address(&request.topic),
            messages::acks(request.acks),
            key.map_or_else(String::new, |key| format!("&idempotency_key={key}"))
        );
        let body = messages::records(request.records).to_string();
        let answer = door.ask(Method::POST, address, body).await?;
        Ok(Response::new(messages::stored(&answer)))
    }

    async fn fetch(
        &self,
        request: Request<FetchRequest>,
    ) -> Result<Response<FetchResponse>, Status> {
        let (door, request) = (Door::of(&request)?, request.into_inner());
        let wishes = messages::wishes(&request);
        let wishes = wishes
            .iter()
            .map(|(name, wish)| format!("{name}={}", crate::query::encode(wish)));
        let wishes = wishes.collect::<Vec<_>>().join("&");
        let address = format!("{}?{wishes}", messages::address(&request.topic));
        let answer = door.ask(Method::GET, address, String::new()).await?;
        if messages::is_cut(&answer) {
            let detail = "a record has more than 16 MiB: Kafka clients can read it";
            return Err(Status::out_of_range(detail));
        }
        Ok(Response::new(messages::fetched(&answer)))
    }

    type StreamStream = Pin<Box<dyn Stream<Item = Result<StreamResponse, Status>> + Send>>;

    async fn stream(
        &self,
        request: Request<Streaming<StreamRequest>>,
    ) -> Result<Response<Self::StreamStream>, Status> {
        let (ask, questions) = mpsc::channel(4);
        let (answers, answered) = mpsc::channel(4);
        let (end, ended) = mpsc::channel(1);
        let fail = end.clone();
        let call = Call::Talk {
            questions,
            answers,
            end,
        };
        let door = Door::of(&request)?;
        let gone = |_| status(&Problem::new(BUSY, "the broker stops"));
        door.0.send(call).await.map_err(gone)?;
        let mut incoming = request.into_inner();
        tokio::spawn(async move {
            // Closing the request stream ends its running tasks.
            while let Some(question) = incoming.next().await {
                let question = match question {
                    Ok(question) => question,
                    Err(status) => return drop(fail.send(status).await),
                };
                if ask
                    .send(messages::question(question).to_string())
                    .await
                    .is_err()
                {
                    return;
                }
            }
        });
        let answers = ReceiverStream::new(answered).map(|answer| Ok(messages::answer(&answer)));
        Ok(Response::new(Box::pin(
            answers.merge(ReceiverStream::new(ended).map(Err)),
        )))
    }
}
