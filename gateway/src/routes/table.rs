//! Every path behind the login, with the rights that it needs.
//!
//! Owns: the table.
//! Never: has a row without needs: the macro does not accept one.
//! Invariants: `x-needs` in the OpenAPI document says the same; a test compares them.
//! Source: docs/design/gateway.md#http; docs/design/security.md#authorization.

use std::pin::Pin;

use api::Problem;
use api::access::Operation;
use hyper::Method;

use super::{explain, list_events, scrape};
use crate::access::{Needs, On};
use crate::answer::Answer;
use crate::ask::Ask;
use crate::deadletters::{self, replay};
use crate::delayed;
use crate::keys;
use crate::mirrors::requests as mirrors;
use crate::queues::{self, changing, settling, taking};
use crate::replication::{self, elections, levels, moves, stop};
use crate::security::{acls, audit, roles, tokens, users};
use crate::topics::CHANGE;
use crate::{
    alerts, backups, benchmarks, broker, changes, configs, doctor, events, game, groups, history,
    invitations, openapi, records, security, topics,
};

type Answering = Pin<Box<dyn Future<Output = Result<Answer, Problem>>>>;

/// How a path is answered.
#[derive(Clone, Copy)]
pub(super) enum Handler {
    /// From the gateway's own state.
    Now(fn(&Ask) -> Result<Answer, Problem>),
    /// By asking the cores.
    Later(fn(Ask) -> Answering),
}

pub(crate) struct Route {
    pub(super) method: Method,
    pub(super) path: &'static str,
    pub(super) needs: Needs,
    pub(super) parameters: &'static [&'static str],
    pub(super) handler: Handler,
    /// The action in the audit log, if the gateway carries it out itself. The guard audits commands.
    pub(super) action: Option<&'static str>,
}

macro_rules! route {
    ($method:ident $path:literal $needs:ident $parameters:expr, now $handler:expr) => {
        route!(@ $method $path $needs $parameters, Handler::Now($handler), None)
    };
    ($method:ident $path:literal $needs:ident $parameters:expr, $handler:path) => {
        route!(@ $method $path $needs $parameters, Handler::Later(|ask| Box::pin($handler(ask))), None)
    };
    ($method:ident $path:literal $needs:ident $parameters:expr, $handler:path, $action:literal) => {
        route!(@ $method $path $needs $parameters, Handler::Later(|ask| Box::pin($handler(ask))), Some($action))
    };
    (@ $method:ident $path:literal $needs:ident $parameters:expr, $handler:expr, $action:expr) => {
        Route {
            method: Method::$method,
            path: $path,
            needs: $needs,
            parameters: $parameters,
            handler: $handler,
            action: $action,
        }
    };
}

const LOGIN: Needs = Needs::Login;
const SEE_CLUSTER: Needs = Needs::Right(Operation::Describe, On::Cluster);
/// Also for the log, the bundle and the sinks: their free text cannot be filtered, and this right can grant all others.
const ALTER_CLUSTER: Needs = Needs::Right(Operation::Alter, On::Cluster);
const SEE_CONFIGS: Needs = Needs::Right(Operation::DescribeConfigs, On::Cluster);
const ALTER_CONFIGS: Needs = Needs::Right(Operation::AlterConfigs, On::Cluster);
const SEE_TOPIC: Needs = Needs::Right(Operation::Describe, On::Topic);
const SEE_TOPIC_CONFIGS: Needs = Needs::Right(Operation::DescribeConfigs, On::Topic);
const READ_TOPIC: Needs = Needs::Right(Operation::Read, On::Topic);
const WRITE_TOPIC: Needs = Needs::Right(Operation::Write, On::Topic);
const READ_KEY: Needs = Needs::Right(Operation::Read, On::KeyTopic);
const WRITE_KEY: Needs = Needs::Right(Operation::Write, On::KeyTopic);
const PURGE_TOPIC: Needs = Needs::Right(Operation::Delete, On::Topic);
const DELETE_TOPIC: Needs =
    Needs::Either(&PURGE_TOPIC, &Needs::Right(Operation::Delete, On::Cluster));
/// The body says which of the two the guard will ask for.
const ALTER_TOPIC: Needs = Needs::Either(
    &Needs::Right(Operation::Alter, On::Topic),
    &Needs::Right(Operation::AlterConfigs, On::Topic),
);
const SEE_GROUP: Needs = Needs::Right(Operation::Describe, On::Group);
const READ_GROUP: Needs = Needs::Right(Operation::Read, On::Group);
const DELETE_GROUP: Needs = Needs::Right(Operation::Delete, On::Group);
const DELETE_OFFSETS: Needs = Needs::Both(&DELETE_GROUP, &READ_TOPIC);
const SEE_QUEUE_TOPIC: Needs = Needs::Right(Operation::Describe, On::QueueTopic);
const READ_QUEUE_TOPIC: Needs = Needs::Right(Operation::Read, On::QueueTopic);
const SEE_QUEUE: Needs = Needs::Both(
    &Needs::Right(Operation::Describe, On::QueueGroup),
    &SEE_QUEUE_TOPIC,
);
const READ_QUEUE: Needs = Needs::Both(
    &Needs::Right(Operation::Read, On::QueueGroup),
    &READ_QUEUE_TOPIC,
);
const ALTER_QUEUE: Needs = Needs::Both(
    &Needs::Right(Operation::AlterConfigs, On::QueueGroup),
    &SEE_QUEUE_TOPIC,
);
const DELETE_QUEUE: Needs = Needs::Both(
    &Needs::Right(Operation::Delete, On::QueueGroup),
    &READ_QUEUE_TOPIC,
);
const BACK_UP_TOPIC: Needs = Needs::Both(&ALTER_CLUSTER, &READ_TOPIC);
const PLAY: Needs = Needs::Either(&ALTER_CLUSTER, &Needs::Chaos);
const READ_AUDIT: Needs = Needs::Right(Operation::Read, On::Audit);

pub(super) const ROUTES: &[Route] = &[
    route!(GET "/openapi.json" LOGIN &[], now |_| Ok(openapi::document())),
    route!(GET "/errors/{}" LOGIN &[], now |ask| explain(ask.name(0))),
    route!(GET "/v1/cluster" LOGIN &[], now |ask| Ok(Answer::json(&broker::cluster(&ask.visitor)?))),
    route!(GET "/v1/cluster/status" SEE_CLUSTER &[], replication::status),
    route!(GET "/v1/cluster/level" SEE_CLUSTER &[], levels::show),
    route!(POST "/v1/cluster/level" ALTER_CLUSTER CHANGE, levels::raise),
    route!(POST "/v1/cluster/elections" ALTER_CLUSTER &[], elections::preferred),
    route!(POST "/v1/cluster/elections/unclean" ALTER_CLUSTER &[], elections::unclean),
    route!(POST "/v1/cluster/moves" ALTER_CLUSTER CHANGE, moves::start),
    route!(POST "/v1/cluster/moves/cancel" ALTER_CLUSTER CHANGE, moves::cancel),
    route!(POST "/v1/cluster/balance" ALTER_CLUSTER CHANGE, moves::balance),
    route!(POST "/v1/cluster/duties" ALTER_CLUSTER CHANGE, moves::set_duty),
    route!(GET "/v1/cluster/may-stop" SEE_CLUSTER &["broker"], stop::may_stop),
    route!(GET "/v1/cluster/timeline" SEE_CLUSTER &[], replication::timeline),
    route!(GET "/v1/game-day" SEE_CLUSTER &[], game::requests::show),
    route!(POST "/v1/game-day/arm" PLAY &[], game::requests::arm, "ARM_GAME_DAY"),
    route!(POST "/v1/game-day/disarm" PLAY &[], game::requests::disarm, "DISARM_GAME_DAY"),
    route!(POST "/v1/game-day/faults" PLAY CHANGE, game::requests::start),
    route!(GET "/v1/cores" SEE_CLUSTER &["broker"], now |ask| Ok(Answer::json(&broker::cores(&ask.desk)?))),
    route!(GET "/v1/events" ALTER_CLUSTER events::PARAMETERS, now list_events),
    route!(GET "/v1/history" LOGIN history::READ, now history::read),
    route!(GET "/v1/latency" SEE_CLUSTER history::LATENCY, now history::latency),
    route!(GET "/v1/latency/slowest" SEE_CLUSTER history::LATENCY, now history::slowest),
    route!(GET "/v1/alerts" SEE_CLUSTER &[], now |ask| Ok(alerts::list(ask))),
    route!(POST "/v1/alerts/silences" ALTER_CONFIGS &[], alerts::silence, "SILENCE_ALERTS"),
    route!(GET "/v1/alert-rules" SEE_CLUSTER &[], now |ask| Ok(alerts::list_rules(ask))),
    route!(PUT "/v1/alert-rules/{}" ALTER_CONFIGS &[], alerts::change_rule, "ALTER_ALERT_RULE"),
    route!(DELETE "/v1/alert-rules/{}" ALTER_CONFIGS &[], alerts::remove_rule, "DELETE_ALERT_RULE"),
    route!(POST "/v1/alert-rules/{}/test" SEE_CLUSTER &[], alerts::try_rule),
    route!(GET "/v1/sinks" ALTER_CLUSTER &[], now |ask| Ok(alerts::list_sinks(ask))),
    route!(PUT "/v1/sinks/{}" ALTER_CLUSTER &[], alerts::change_sink, "ALTER_SINK"),
    route!(DELETE "/v1/sinks/{}" ALTER_CLUSTER &[], alerts::remove_sink, "DELETE_SINK"),
    route!(POST "/v1/sinks/{}/test" ALTER_CLUSTER &[], alerts::try_sink, "TEST_SINK"),
    route!(GET "/v1/doctor" SEE_CLUSTER &[], doctor::look),
    route!(POST "/v1/doctor/bundle" ALTER_CLUSTER &[], doctor::bundle, "EXPORT_BUNDLE"),
    route!(POST "/v1/cluster/invitations" ALTER_CLUSTER &[], invitations::create),
    route!(POST "/v1/backups" ALTER_CLUSTER &[], backups::begin, "BEGIN_BACKUP"),
    route!(GET "/v1/backups/{}/topics/{}" BACK_UP_TOPIC backups::READ, backups::read),
    route!(POST "/v1/backups/{}/end" ALTER_CLUSTER &[], backups::end, "END_BACKUP"),
    route!(GET "/v1/benchmarks" SEE_CLUSTER &[], now |ask| Ok(benchmarks::list(ask))),
    route!(POST "/v1/benchmarks" ALTER_CLUSTER &[], benchmarks::start, "START_BENCHMARK"),
    route!(GET "/v1/benchmarks/{}" SEE_CLUSTER benchmarks::READ, now benchmarks::read),
    route!(POST "/v1/benchmarks/{}/stop" ALTER_CLUSTER &[], benchmarks::stop, "STOP_BENCHMARK"),
    route!(GET "/v1/changes" LOGIN &[], now |ask| Ok(changes::list(ask))),
    route!(POST "/v1/changes/{}/undo" LOGIN &[], changes::undo),
    route!(GET "/v1/configs" SEE_CONFIGS &[], configs::list),
    route!(PATCH "/v1/configs" ALTER_CONFIGS CHANGE, configs::alter),
    route!(GET "/metrics" SEE_CLUSTER &[], scrape),
    route!(GET "/v1/topics" LOGIN topics::LIST, topics::list),
    route!(POST "/v1/topics" LOGIN CHANGE, topics::create),
    route!(GET "/v1/topics/{}" SEE_TOPIC &[], topics::describe),
    route!(PATCH "/v1/topics/{}" ALTER_TOPIC CHANGE, topics::alter),
    route!(DELETE "/v1/topics/{}" DELETE_TOPIC CHANGE, topics::delete),
    route!(GET "/v1/topics/{}/partitions" SEE_TOPIC &[], topics::partitions),
    route!(GET "/v1/topics/{}/configs" SEE_TOPIC_CONFIGS &[], topics::configs),
    route!(POST "/v1/topics/{}/purge" PURGE_TOPIC CHANGE, topics::purge::purge),
    route!(GET "/v1/topics/{}/records" READ_TOPIC records::READ, records::read),
    route!(GET "/v1/topics/{}/search" READ_TOPIC records::SEARCH, records::search),
    route!(POST "/v1/topics/{}/records" WRITE_TOPIC records::WRITE, records::write),
    route!(GET "/v1/groups" LOGIN groups::PARAMETERS, groups::list),
    route!(GET "/v1/groups/{}" SEE_GROUP &[], groups::describe),
    route!(DELETE "/v1/groups/{}" DELETE_GROUP CHANGE, groups::delete),
    route!(POST "/v1/groups/{}/offsets" READ_GROUP CHANGE, groups::moving::move_offsets),
    route!(DELETE "/v1/groups/{}/topics/{}" DELETE_OFFSETS CHANGE, groups::forget_topic),
    route!(GET "/v1/queues" LOGIN queues::LIST, queues::list),
    route!(GET "/v1/queues/{}/{}" SEE_QUEUE &[], queues::describe),
    route!(PATCH "/v1/queues/{}/{}" ALTER_QUEUE CHANGE, changing::alter),
    route!(DELETE "/v1/queues/{}/{}" DELETE_QUEUE CHANGE, changing::delete),
    route!(POST "/v1/queues/{}/{}/start" READ_QUEUE CHANGE, changing::start),
    route!(POST "/v1/queues/{}/{}/take" READ_QUEUE taking::PARAMETERS, taking::take),
    route!(POST "/v1/queues/{}/{}/settle" READ_QUEUE &[], settling::settle),
    route!(GET "/v1/dead-letters" LOGIN &[], deadletters::list),
    route!(GET "/v1/dead-letters/{}" READ_TOPIC deadletters::READ, deadletters::read),
    route!(POST "/v1/dead-letters/{}/replay" READ_TOPIC deadletters::CHANGE, replay::replay),
    route!(POST "/v1/dead-letters/{}/purge" READ_TOPIC deadletters::CHANGE, deadletters::purge),
    route!(GET "/v1/delayed/{}" READ_TOPIC delayed::LIST, delayed::list),
    route!(DELETE "/v1/delayed/{}" PURGE_TOPIC delayed::CANCEL, delayed::cancel),
    route!(GET "/v1/kv/{}" READ_TOPIC records::snapshot::PARAMETERS, records::snapshot::list),
    route!(GET "/v1/kv/{}/{}" READ_KEY keys::READ, keys::get),
    route!(PUT "/v1/kv/{}/{}" WRITE_KEY keys::WRITE, keys::put),
    route!(DELETE "/v1/kv/{}/{}" WRITE_KEY keys::WRITE, keys::delete),
    route!(GET "/v1/mirrors" ALTER_CLUSTER &[], now mirrors::list),
    route!(POST "/v1/mirrors" ALTER_CLUSTER &[], mirrors::create, "CREATE_MIRROR"),
    route!(GET "/v1/mirrors/{}" ALTER_CLUSTER &[], now mirrors::describe),
    route!(DELETE "/v1/mirrors/{}" ALTER_CLUSTER &[], mirrors::delete, "DELETE_MIRROR"),
    route!(POST "/v1/mirrors/{}/verify" ALTER_CLUSTER &[], mirrors::start_verification),
    route!(POST "/v1/mirrors/{}/accept-gap" ALTER_CLUSTER &[], mirrors::accept_gap, "ACCEPT_MIRROR_GAP"),
    route!(POST "/v1/mirrors/{}/promote" ALTER_CLUSTER &[], mirrors::promote, "PROMOTE_MIRROR"),
    route!(GET "/v1/me" LOGIN &[], now |ask| Ok(security::me(ask))),
    route!(POST "/v1/session" LOGIN &[], now security::log_in),
    route!(DELETE "/v1/session" LOGIN &[], now security::log_out),
    route!(GET "/v1/users" SEE_CLUSTER security::LIST, users::list),
    route!(PUT "/v1/users/{}" ALTER_CLUSTER &[], users::put),
    route!(DELETE "/v1/users/{}" ALTER_CLUSTER &[], users::delete),
    route!(GET "/v1/roles" SEE_CLUSTER security::LIST, roles::list),
    route!(PUT "/v1/roles/{}/members/{}" ALTER_CLUSTER &[], roles::grant),
    route!(DELETE "/v1/roles/{}/members/{}" ALTER_CLUSTER &[], roles::revoke),
    route!(GET "/v1/acls" SEE_CLUSTER security::LIST, acls::list),
    route!(POST "/v1/acls" ALTER_CLUSTER &[], acls::create),
    route!(POST "/v1/acls/delete" ALTER_CLUSTER &[], acls::delete),
    route!(GET "/v1/acls/why" SEE_CLUSTER acls::WHY, now acls::why),
    route!(GET "/v1/tokens" LOGIN security::LIST, tokens::list),
    route!(POST "/v1/tokens" LOGIN &[], tokens::create),
    route!(DELETE "/v1/tokens/{}" LOGIN &[], tokens::revoke),
    route!(GET "/v1/audit" READ_AUDIT audit::PARAMETERS, audit::list),
];
