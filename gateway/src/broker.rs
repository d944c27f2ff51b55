//! The broker and its cores as data.
//!
//! Owns: `/v1/cluster` and `/v1/cores`.
//! Never: asks a core.
//! Invariants: names of values are those of the metrics, without the prefix that all have.
//! Source: docs/design/gateway.md#http.

use std::time::Duration;

use api::Problem;
use api::access::{Operation, Resource};
use api::metadata::BrokerEndpoint;
use api::problem::STARTING;
use model::meter::table::CoreMeters;
use model::meter::{Summary, Unit, Value as Cell};
use serde_json::{Map, Value, json};

use crate::access::Visitor;
use crate::clock;
use crate::console;
use crate::desk::Desk;
use crate::metrics::is_per_core;
use crate::state::Serving;

/// The serving broker.
///
/// # Errors
/// The broker does not serve yet.
pub(crate) fn serving(desk: &Desk) -> Result<&Serving, Problem> {
    let step = desk.state.step();
    let starting = || Problem::new(STARTING, format!("the broker {}", step.what));
    desk.state.serving().ok_or_else(starting)
}

/// `/v1/cluster`.
///
/// # Errors
/// The broker does not serve yet.
pub(crate) fn cluster(visitor: &Visitor) -> Result<Value, Problem> {
    let desk = &visitor.desk;
    let serving = serving(desk)?;
    let catalogue = desk.state.catalogue();
    let brokers = catalogue.as_ref().map(|all| all.brokers());
    let brokers: Vec<Value> = brokers.unwrap_or_default().iter().map(broker).collect();
    let counts = match visitor.is_judged() {
        true => {
            let topics = visitor.topics();
            let with_logs = topics.iter().filter(|topic| topic.source.is_none());
            let partitions: usize = with_logs.map(|topic| topic.partitions.len()).sum();
            Some((topics.len(), partitions as u64))
        }
        false => catalogue.map(|all| (all.topic_count(), all.partition_count())),
    };
    let sees_configs = visitor.may(Operation::DescribeConfigs, Resource::Cluster);
    Ok(json!({
        "cluster": serving.cluster,
        "name": desk.cluster_name(),
        "alerts": desk.alerts.firing(visitor),
        "colour": Some(desk.label.colour.as_str()).filter(|colour| !colour.is_empty()),
        "production": desk.label.is_production,
        "kafka": serving.kafka,
        "broker": serving.broker.get(),
        "version": desk.version,
        "console": console::SOURCE.trim(),
        "uptime_seconds": clock::now().duration_since(desk.started).as_secs(),
        "data_directory": sees_configs.then(|| serving.data_dir.display().to_string()),
        "cores": serving.cores.len(),
        "topics": counts.map(|(topics, _)| topics),
        "partitions": counts.map(|(_, partitions)| partitions),
        "brokers": brokers,
    }))
}

fn broker(endpoint: &BrokerEndpoint) -> Value {
    json!({
        "id": endpoint.id.get(),
        "host": endpoint.host,
        "port": endpoint.port,
        "rack": endpoint.rack,
    })
}

/// `/v1/cores`.
///
/// # Errors
/// The broker does not serve yet.
pub(crate) fn cores(desk: &Desk) -> Result<Value, Problem> {
    let cores = &serving(desk)?.cores;
    let items: Vec<Value> = cores.iter().enumerate().map(core).collect();
    Ok(json!({ "total": items.len(), "items": items }))
}

fn core((number, meters): (usize, &CoreMeters)) -> Value {
    let mut row = Map::new();
    row.insert("core".to_owned(), json!(number));
    meters.visit(&mut |metric, _, cell| {
        if !is_per_core(metric) {
            return;
        }
        let value = match cell {
            Cell::Number(number) if metric.unit == Unit::Seconds => {
                json!(Duration::from_nanos(number).as_secs_f64())
            }
            Cell::Number(number) => json!(number),
            Cell::Durations(durations) => {
                let mut summary = Summary::default();
                summary.add(durations);
                quantiles(&summary)
            }
        };
        let name = metric.name.trim_start_matches("rapidmq_");
        row.insert(name.to_owned(), value);
    });
    Value::Object(row)
}

fn quantiles(summary: &Summary) -> Value {
    let at = |share| summary.quantile(share).map(|time| time.as_secs_f64());
    json!({ "count": summary.count(), "p50": at(0.5), "p99": at(0.99), "p999": at(0.999) })
}
