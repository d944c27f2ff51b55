//! Tests of summaries and projections.
//!
//! Owns: tests of the patterns, of the projection and of each form.
//! Never: measures.
//! Invariants: points that lie on the curve give its limit back.
//! Source: docs/design/gateway.md#console.

use super::*;

fn step(connections: usize, records_per_second: f64) -> Step {
    Step {
        pattern: Pattern::Steady,
        record_bytes: 100,
        connections,
        cores: None,
        records_per_second,
        megabytes_per_second: records_per_second / 1e4,
        p50_seconds: Some(0.0002),
        p99_seconds: Some(0.001),
        p999_seconds: None,
        busy_cpus: Some(0.5),
    }
}

#[test]
fn loads_that_saturate_give_the_limit_and_its_error() {
    // 1 ms for an answer, 0.1 ms more for each further connection.
    let steps = [1.0, 4.0, 16.0].map(|count: f64| count / (0.001 + 0.0001 * count));
    let steps = [step(1, steps[0]), step(4, steps[1]), step(16, steps[2])];
    let rows = summary(&steps, Some(100.0));
    assert_eq!(rows.len(), 1);
    let row = &rows[0];
    assert_eq!(row.connections, 16);
    let limit = row.limit_records_per_second.unwrap();
    assert!((limit - 10_000.0).abs() < 1.0, "{limit}");
    assert!(row.limit_error_percent.unwrap() < 0.01);
    let price = row.price_per_megabyte_per_second.unwrap();
    assert!((price * row.megabytes_per_second - 100.0).abs() < 1e-6);
}

#[test]
fn no_limit_is_told_from_two_loads_or_without_one_in_sight() {
    let two = [step(1, 900.0), step(4, 2_900.0)];
    assert_eq!(summary(&two, None)[0].limit_records_per_second, None);
    let linear = [step(1, 1_000.0), step(2, 2_000.0), step(4, 4_100.0)];
    assert_eq!(summary(&linear, None)[0].limit_records_per_second, None);
    let silent = [step(1, 0.0), step(2, 0.0), step(4, 0.0)];
    assert_eq!(
        summary(&silent, Some(1.0))[0].price_per_megabyte_per_second,
        None
    );
}

#[test]
fn every_pattern_is_a_load_that_the_engine_takes_at_every_size() {
    for pattern in Pattern::ALL {
        for size in [8, 100, 1 << 20] {
            let load = pattern.load(size, 2, &Load::default());
            load.check().unwrap();
            let bytes = load.record_bytes * load.batch_records as usize;
            assert!(bytes <= 1 << 20, "{} of {size}", pattern.name());
        }
    }
}

#[test]
fn each_form_has_every_step() {
    let steps = [step(1, 900.0), step(4, 2_900.0)];
    assert_eq!(
        csv(&steps),
        "pattern,record bytes,connections,cores,records/s,MB/s,p50 us,p99 us,p99.9 us,busy CPUs\n\
         steady,100,1,,900,0.09,200,1000,,0.50\nsteady,100,4,,2900,0.29,200,1000,,0.50\n"
    );
    let page = page(&steps, None);
    assert_eq!(page.matches("<td>steady</td>").count(), 3);
    assert!(table(&steps, None).contains("2900"));
}
