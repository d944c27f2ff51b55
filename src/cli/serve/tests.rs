//! Settings that are converted or refused on their way to the broker.

use super::{Settings, broker_config, discovery};

#[test]
fn a_retention_of_more_than_32_bits_of_milliseconds_is_not_cut() {
    let settings = Settings::salvage("group.offsets-retention = '90d'");
    let minutes = broker_config(&settings, &[]).offsets_retention_minutes;
    assert_eq!(minutes, 90 * 24 * 60);
}

#[test]
fn the_route_is_refused_as_the_source_of_a_public_address() {
    let settings = Settings::salvage("advertise = { source = 'route', public = true }");
    assert!(discovery(&settings).is_err());
}
