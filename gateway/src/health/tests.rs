//! Tests of the probes' responses.
//!
//! Owns: each check, sound and failed.
//! Never: part of the product.
//! Invariants: no clock is read.
//! Source: docs/design/gateway.md#health-and-alerts.

use std::path::PathBuf;
use std::time::Duration;

use model::ids::BrokerId;
use model::meter::table::CoreMeters;

use super::{Form, Limits, all_ok, answer, is_live, live, ready, startup};
use crate::state::{Serving, State};

const LIMITS: Limits = Limits {
    unfit: Duration::from_secs(2),
    fence: Duration::from_secs(30),
};

fn serving() -> (State, Vec<CoreMeters>) {
    let cores = vec![CoreMeters::default(), CoreMeters::default()];
    let state = State::default();
    state.serve(
        Serving {
            broker: BrokerId::new(1),
            cluster: "c".to_owned(),
            kafka: "127.0.0.1:9092".to_owned(),
            data_dir: PathBuf::from("data"),
            driver: "epoll",
            cores: cores.clone(),
        },
        None,
    );
    (state, cores)
}

fn text(checks: &[super::Check]) -> (u16, String) {
    let answer = answer(checks, Form::Text);
    (
        answer.status,
        String::from_utf8(answer.text.to_vec()).unwrap(),
    )
}

#[test]
fn a_start_says_how_far_it_is() {
    let state = State::default();
    state.begin("recovers the cores", 3);
    state.finish_part();
    let (status, text_now) = text(&startup(&state));
    assert_eq!(status, 503);
    assert!(
        text_now.contains("recovers the cores: 1 of 3 done"),
        "{text_now}"
    );
    assert!(text_now.contains("fix: wait"), "{text_now}");
    let (state, _) = serving();
    assert_eq!(
        text(&startup(&state)),
        (200, "ok      start: 2 of 2 cores serve\n".to_owned())
    );
}

#[test]
fn a_full_disk_a_late_core_and_a_stop_are_no_time_for_traffic() {
    let (state, cores) = serving();
    assert!(all_ok(&ready(&state, &LIMITS)));
    cores[1].store.level.set(3);
    let (status, said) = text(&ready(&state, &LIMITS));
    assert!(
        status == 503 && said.contains("failed  disk: the disk is full"),
        "{said}"
    );
    cores[1].store.level.set(2);
    assert!(all_ok(&ready(&state, &LIMITS)));
    cores[0].pump.late.set_time(Duration::from_secs(3));
    let (status, said) = text(&ready(&state, &LIMITS));
    assert!(
        status == 503 && said.contains("core 0 is late by 3.0s"),
        "{said}"
    );
    cores[0].pump.late.set(0);
    state.stop();
    let (status, said) = text(&ready(&state, &LIMITS));
    assert!(status == 503 && said.contains("failed  stop"), "{said}");
}

#[test]
fn only_a_core_that_is_stuck_asks_for_a_restart() {
    let (state, cores) = serving();
    cores[0].pump.late.set_time(Duration::from_secs(14));
    cores[1].store.level.set(3);
    state.stop();
    assert!(is_live(&cores, &LIMITS));
    assert_eq!(text(&live(&cores, &LIMITS)).0, 200);
    cores[0].pump.late.set_time(Duration::from_secs(15));
    assert!(!is_live(&cores, &LIMITS));
    assert_eq!(text(&live(&cores, &LIMITS)).0, 503);
}

#[test]
fn checks_are_data_for_those_who_ask() {
    let (state, _) = serving();
    let answer = answer(&ready(&state, &LIMITS), Form::Json);
    let value: serde_json::Value = serde_json::from_slice(&answer.text).unwrap();
    assert_eq!(value["ok"], true);
    assert_eq!(value["checks"][0]["check"], "start");
    assert!(value["checks"][0]["fix"].is_null());
}
