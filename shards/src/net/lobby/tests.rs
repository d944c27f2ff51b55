//! Shares and queues, with numbers in place of sockets.

use super::*;

fn ip(text: &str) -> IpAddr {
    text.parse().unwrap()
}

/// How many of `count` connections begin, wait and are refused.
fn arrive(lobby: &mut Lobby<usize>, address: &str, count: usize) -> [usize; 3] {
    let mut fates = [0; 3];
    for number in 0..count {
        match lobby.arrive(ip(address), number, Instant::ZERO) {
            Arrival::Begins(_) => fates[0] += 1,
            Arrival::Waits => fates[1] += 1,
            Arrival::Refused => fates[2] += 1,
        }
    }
    fates
}

#[test]
fn an_address_has_32_logins_under_way_and_its_others_follow_in_order() {
    let mut lobby = Lobby::new(400);
    assert_eq!(arrive(&mut lobby, "10.0.0.1", 34), [32, 2, 0]);
    for next in [Some(32), Some(33), None] {
        lobby.leave(ip("::ffff:10.0.0.1"), Instant::ZERO);
        assert_eq!(lobby.poll_called(), next);
    }
    assert_eq!(arrive(&mut lobby, "10.0.0.1", 2), [1, 1, 0]);
}

#[test]
fn an_address_that_fills_the_quarter_makes_room_for_others() {
    let mut lobby = Lobby::new(400);
    assert_eq!(arrive(&mut lobby, "2001:db8::1", 150), [32, 68, 50]);
    assert_eq!(arrive(&mut lobby, "2001:db8::2", 1), [0, 0, 1]);
    assert_eq!(arrive(&mut lobby, "10.0.0.1", 150), [32, 18, 100]);
    assert_eq!(lobby.count, 100);
}

#[test]
fn one_address_cannot_fill_a_small_lobby_with_logins() {
    let mut lobby = Lobby::new(40);
    assert_eq!(arrive(&mut lobby, "10.0.0.1", 20), [5, 5, 10]);
    assert_eq!(arrive(&mut lobby, "10.0.0.2", 1), [1, 0, 0]);
}

#[test]
fn connections_that_waited_too_long_are_closed_and_leave_no_trace() {
    let mut lobby = Lobby::new(400);
    arrive(&mut lobby, "10.0.0.1", 50);
    for _ in 0..32 {
        lobby.leave(ip("10.0.0.1"), Instant::ZERO.after(LOGIN_MAX));
    }
    assert!(!lobby.has_called());
    assert_eq!(
        (lobby.count, lobby.under_way.len(), lobby.queues.len()),
        (0, 0, 0)
    );
}
