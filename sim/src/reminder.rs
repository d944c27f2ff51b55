//! The records of the topic that acts on headers.
//!
//! Owns: which record waits, repeats, or ends a schedule.
//! Never: draws from a run's stream, so a retry sends the same bytes.
//! Invariants: the value alone decides. Only a record that ends a schedule loses its value.
//! Source: docs/delays.md#headers, docs/design/testing.md#cluster-simulation.

use model::batch::{BatchBuilder, NewRecord};
use model::instructions::{DELAY, SCHEDULE};
use model::prng::Prng;

/// The topic of delayed records. Its retention is shorter than their delays.
pub(crate) const LATER: &str = "later";

/// The longest delay.
pub(crate) const DELAY_MS_MAX: i64 = 2_500;

/// The only line of cron that fires within a run.
pub(crate) const EVERY_MINUTE: &str = "* * * * *";

/// Larger values would make checkpoints rare.
const SCHEDULE_BYTES_MAX: usize = 400;

/// Adds a record with this value to a batch for a topic.
pub(crate) fn push(builder: &mut BatchBuilder, topic: &str, timestamp_ms: i64, value: &[u8]) {
    let pushed = if topic == LATER {
        let prng = &mut prng_of(value);
        let (name, text, value) = instruction(prng, value);
        builder.push(&NewRecord {
            timestamp_ms,
            key: Some(&[b'a' + u8::from(prng.chance(1, 2))]),
            value,
            headers: &[(name.as_bytes(), Some(text.as_bytes()))],
        })
    } else {
        builder.push(&NewRecord::value(timestamp_ms, value))
    };
    assert!(pushed.is_ok(), "a small record fits");
}

/// The name and the text of a record's header, and its value.
fn instruction<'a>(prng: &mut Prng, value: &'a [u8]) -> (&'static str, String, Option<&'a [u8]>) {
    // A value begins with the name of its producer. Schedules hold the log back, so some producers have none. Others let
    // theirs live long. The rest change theirs all the time, and have no long delay that would hold the log instead.
    let name = value.split(|byte| *byte == b':').next().unwrap_or_default();
    let (schedules, delay_ms_max) = match prng_of(name).below(3) {
        0 => (0, DELAY_MS_MAX),
        1 => (1, DELAY_MS_MAX),
        _ => (6, 50),
    };
    let (name, text) = match (prng.chance(schedules, 12), prng.below(8)) {
        (true, 0..3) => return (SCHEDULE, "@every 1000".to_owned(), None),
        (true, _) if value.len() > SCHEDULE_BYTES_MAX => ("other", String::new()),
        (true, 3) => (SCHEDULE, EVERY_MINUTE.to_owned()),
        (true, _) => (SCHEDULE, format!("@every {}", 1_000 + prng.below(500))),
        (false, 0) => ("other", String::new()),
        (false, 1 | 2) => (DELAY, prng.below(10).to_string()),
        (false, 3..6) => (DELAY, prng.below(delay_ms_max.cast_unsigned()).to_string()),
        // Records of one batch that are due together make a pass with several copies.
        (false, _) => (DELAY, (delay_ms_max / 8).to_string()),
    };
    (name, text, Some(value))
}

fn prng_of(bytes: &[u8]) -> Prng {
    let mix = |hash: u64, byte: &u8| hash.wrapping_mul(257).wrapping_add((*byte).into());
    Prng::new(bytes.iter().take(32).fold(0, mix))
}
