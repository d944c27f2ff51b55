//! Numbers as people read them in a terminal.
//!
//! Owns: three digits and a unit.
//! Never: used for machine-readable output.
//! Invariants: none.
//! Source: docs/design/interface.md#commands.

/// Three significant digits.
fn short(value: f64) -> String {
    match value {
        value if value >= 100.0 || value == 0.0 => format!("{value:.0}"),
        value if value >= 10.0 => format!("{value:.1}"),
        value => format!("{value:.2}"),
    }
}

fn with_unit(mut value: f64, step: f64, units: &[&str]) -> String {
    let mut units = units.iter();
    let mut unit = units.next();
    while value >= step
        && let Some(next) = units.next()
    {
        value /= step;
        unit = Some(next);
    }
    format!("{} {}", short(value), unit.copied().unwrap_or_default())
        .trim_end()
        .to_owned()
}

pub(in crate::cli) fn count(value: f64) -> String {
    with_unit(value, 1_000.0, &["", "k", "M", "G"])
}

pub(in crate::cli) fn bytes(value: f64) -> String {
    with_unit(value, 1_024.0, &["B", "KiB", "MiB", "GiB", "TiB"])
}

pub(in crate::cli) fn seconds(value: f64) -> String {
    match value {
        value if value < 0.001 => format!("{} us", short(value * 1e6)),
        value if value < 1.0 => format!("{} ms", short(value * 1e3)),
        value if value < 120.0 => format!("{} s", short(value)),
        value if value < 7_200.0 => format!("{:.0} min", value / 60.0),
        value if value < 172_800.0 => format!("{:.0} h", value / 3_600.0),
        value => format!("{:.0} d", value / 86_400.0),
    }
}

#[cfg(test)]
mod tests {
    use super::{bytes, count, seconds};

    #[test]
    fn numbers_have_three_digits_and_a_unit() {
        assert_eq!(
            [count(0.0), count(999.0), count(12_345.0)],
            ["0", "999", "12.3 k"]
        );
        assert_eq!(
            [bytes(512.0), bytes(1_536.0), bytes(5e12)],
            ["512 B", "1.50 KiB", "4.55 TiB"]
        );
        assert_eq!(
            [
                seconds(0.000_25),
                seconds(0.004),
                seconds(42.0),
                seconds(90_000.0)
            ],
            ["250 us", "4.00 ms", "42.0 s", "25 h"]
        );
    }
}
