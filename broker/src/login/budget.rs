//! Rate limits on login attempts.
//!
//! Owns: the budgets per address and name, and per network.
//! Never: counts by name alone: an attacker could then lock any user out.
//! Invariants: a guess is charged before it is checked, so parallel and abandoned connections gain nothing.
//! Source: docs/design/security.md#authentication; ADR-0025.

use std::net::IpAddr;
use std::time::Duration;

use api::login::network_of;
use crypto::Fingerprint;
use model::time::Instant;

use super::recent::Recent;

/// Guesses of one address at one name that follow each other without a pause.
const FREE_GUESSES: u32 = 5;
/// The pause after those. It doubles with every further guess.
const PAUSE_MIN: Duration = Duration::from_millis(250);
const PAUSE_MAX: Duration = Duration::from_secs(30);
/// A network regains one guess in this time.
const NETWORK_PAUSE: Duration = Duration::from_secs(1);
/// How far a network may be in debt and still guess: a hundred guesses at once.
const NETWORK_CREDIT: Duration = Duration::from_secs(99);
/// Guesses are forgotten after this time without one. Waiting for that is slower than guessing at the longest pause.
const MEMORY: Duration = Duration::from_secs(9 * 60);
/// A successful login exempts its address and name from the network's budget for this long.
const TRUST: Duration = Duration::from_secs(7 * 24 * 3_600);

/// An address and the name that it tries.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Guesser {
    pub(super) address: IpAddr,
    pub(super) name: Fingerprint,
    /// A signature cannot be guessed, so a JWT neither uses nor waits for the budget of its network.
    pub(super) is_jwt: bool,
}

impl Guesser {
    /// Its word and bit in [`Network::suspects`]. Addresses of a /64 share the 256 bits, so having many does not help.
    fn seat(&self) -> (usize, u64) {
        let last = match self.address {
            IpAddr::V4(address) => address.octets()[3],
            IpAddr::V6(address) => address.octets()[15],
        };
        (usize::from(last / 64), 1 << (last % 64))
    }
}

#[derive(Clone, Copy, Debug, Default)]
struct Guesses {
    count: u32,
    not_before: Instant,
    /// One of them was checked and was wrong. The others may be right ones that are still being checked.
    has_failed: bool,
}

#[derive(Clone, Copy, Debug, Default)]
struct Network {
    /// When it has its whole budget again.
    restored_at: Instant,
    /// The addresses charged since the budget was last full. Other addresses are not delayed.
    suspects: [u64; 4],
}

/// A guess that was paid for.
#[derive(Debug)]
pub(super) struct Charge {
    pub(super) guesser: Guesser,
    was_suspect: bool,
}

#[derive(Debug)]
pub(super) struct Budget {
    guesses: Recent<Guesser, Guesses>,
    /// A table of their own, so that a flood of them does not push out the guesses at passwords.
    jwts: Recent<Guesser, Guesses>,
    networks: Recent<u64, Network>,
    trusted: Recent<Guesser, ()>,
}

impl Budget {
    pub(super) const fn new() -> Self {
        Self {
            guesses: Recent::new(MEMORY),
            jwts: Recent::new(MEMORY),
            networks: Recent::new(MEMORY),
            trusted: Recent::new(TRUST),
        }
    }

    /// The time until this guesser's next credential may be checked.
    pub(super) fn pause(&self, now: Instant, guesser: &Guesser) -> Duration {
        let (guesses, network) = self.read(now, guesser);
        let own = guesses.not_before.since(now);
        let (word, bit) = guesser.seat();
        debug_assert!(
            !guesser.is_jwt || network.suspects == [0; 4],
            "a JWT does not wait for its network"
        );
        if network.suspects[word] & bit == 0 || self.trusted.get(now, guesser).is_some() {
            return own;
        }
        own.max(
            network
                .restored_at
                .since(now)
                .saturating_sub(NETWORK_CREDIT),
        )
    }

    pub(super) fn has_failed(&self, now: Instant, guesser: &Guesser) -> bool {
        self.read(now, guesser).0.has_failed
    }

    pub(super) fn charge(&mut self, now: Instant, guesser: Guesser) -> Charge {
        let (word, bit) = guesser.seat();
        let was_suspect = self.read(now, &guesser).1.suspects[word] & bit != 0;
        self.change(now, guesser, |guesses, network| {
            guesses.count = guesses.count.saturating_add(1);
            if let Some(doublings) = guesses.count.checked_sub(FREE_GUESSES) {
                let pause = PAUSE_MIN.saturating_mul(2_u32.saturating_pow(doublings));
                guesses.not_before = now.after(pause.min(PAUSE_MAX));
            }
            network.restored_at = network.restored_at.max(now).after(NETWORK_PAUSE);
            network.suspects[word] |= bit;
        });
        debug_assert!(
            self.read(now, &guesser).0.count > 0,
            "a guess counts before it is checked"
        );
        Charge {
            guesser,
            was_suspect,
        }
    }

    /// The guess was not wrong. Earlier guesses stay counted: they may be another client's behind the same address.
    pub(super) fn refund(&mut self, now: Instant, charge: &Charge) {
        let (word, bit) = charge.guesser.seat();
        self.change(now, charge.guesser, |guesses, network| {
            guesses.count = guesses.count.saturating_sub(1);
            guesses.not_before = now;
            let debt = network.restored_at.since(now);
            network.restored_at = now.after(debt.saturating_sub(NETWORK_PAUSE));
            if !charge.was_suspect {
                network.suspects[word] &= !bit;
            }
        });
    }

    /// The guess was wrong.
    pub(super) fn confirm(&mut self, now: Instant, charge: &Charge) {
        self.change(now, charge.guesser, |guesses, _| guesses.has_failed = true);
        debug_assert!(
            self.has_failed(now, &charge.guesser),
            "a failure is read from the table that it was written to"
        );
    }

    pub(super) fn trust(&mut self, now: Instant, guesser: Guesser) {
        if !guesser.is_jwt {
            self.trusted.put(now, guesser, ());
        }
    }

    fn read(&self, now: Instant, guesser: &Guesser) -> (Guesses, Network) {
        debug_assert_eq!(
            guesser.address,
            guesser.address.to_canonical(),
            "an address has one budget however it is written"
        );
        if guesser.is_jwt {
            let guesses = self.jwts.get(now, guesser).copied();
            return (guesses.unwrap_or_default(), Network::default());
        }
        let guesses = self.guesses.get(now, guesser);
        let network = self.networks.get(now, &network_of(guesser.address));
        let network = network.filter(|network| now < network.restored_at);
        (
            guesses.copied().unwrap_or_default(),
            network.copied().unwrap_or_default(),
        )
    }

    fn change(
        &mut self,
        now: Instant,
        guesser: Guesser,
        change: impl FnOnce(&mut Guesses, &mut Network),
    ) {
        let (mut guesses, mut network) = self.read(now, &guesser);
        change(&mut guesses, &mut network);
        if guesser.is_jwt {
            return self.jwts.put(now, guesser, guesses);
        }
        self.guesses.put(now, guesser, guesses);
        self.networks.put(now, network_of(guesser.address), network);
    }
}
