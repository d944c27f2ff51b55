//! The plan for a cluster whose quorum is gone for good.
//!
//! Owns: the choice of the newest metadata, the refusals, and the first files of each survivor.
//! Never: touches a file, or draws a random number.
//! Invariants: the same offers give the same plan on every machine, in any order.
//! Source: docs/recovery.md#the-plan, ADR-0046.

mod offer;

use std::collections::{BTreeMap, BTreeSet};

use api::levels::Release;
use broker::metadata::Image;
use broker::metadata::codec::{NAME_BYTES_MAX, encode_image};
use broker::metadata::recovery::{Fate, GENERATION_MAX, Generation, Recovering};
use model::ids::{BrokerId, TopicPartition, uuid_text};
use raft_host::limits::{INDEX_MAX, TERM_MAX};
use raft_host::restore::bootstrap_from;
use raft_host::{Configuration, Snapshot, Write};

use crate::directory::{identity, load_image_as};
use crate::joining::Rejection;
pub use offer::{History, Offer};

/// Terms that are skipped. Kafka's tools show a term as a 32-bit number, also after the last generation.
const TERMS_SKIPPED: u64 = 1 << 20;

/// Brokers that a summary names.
const NAMED_MAX: usize = 16;

/// Precedes the summary of an interrupted recovery in that of its repetition.
const REPEATS: &str = " repeats ";

/// One recovery.
#[derive(Debug)]
pub struct Plan {
    /// The survivors, by broker id.
    pub offers: Vec<Offer>,
    /// The survivor with the newest metadata.
    pub source: BrokerId,
    /// The members that are removed.
    pub removed: Vec<BrokerId>,
    /// Every partition.
    pub fates: Vec<(String, Fate)>,
    /// Logs of partitions that the metadata does not know. They stay on disk.
    pub strays: Vec<(BrokerId, TopicPartition)>,
    /// The summary of the interrupted recovery that this one repeats.
    pub repeats: Option<String>,
    /// Stands for the offers.
    pub hash: u32,
    image: Image,
    snapshot: Snapshot,
}

impl Plan {
    /// Makes the plan.
    ///
    /// # Errors
    /// The offers do not belong together, or they need no recovery.
    pub fn of(release: Release, mut offers: Vec<Offer>) -> Result<Self, Rejection> {
        offers.sort_by_key(|offer| offer.broker);
        check_company(&offers)?;
        let (source, history) = newest(&offers)?;
        let old = load_image_as(release, &history.snapshot()).map_err(|error| {
            Rejection::new(
                format!("the metadata of broker {source} cannot be used: {error}"),
                "run this command with the newest release of the brokers",
            )
        })?;
        check_members(&offers, &old)?;
        check_need(&offers, history, &old)?;
        let sums = offers
            .iter()
            .flat_map(|offer| offer.checksum().to_le_bytes());
        let hash = crc32c::crc32c(&Vec::from_iter(sums));
        let brokers = Vec::from_iter(offers.iter().map(|offer| offer.broker));
        let members = old.membership().members().map(|(broker, _)| broker);
        let removed = Vec::from_iter(members.filter(|broker| !brokers.contains(broker)));
        let mut recovering = Recovering {
            survivors: survivors(&offers, &old),
            hash,
            summary: format!(
                "plan={hash:08x} generation={} source={source} term={} index={} survivors={} removed={}",
                old.generation().number + 1,
                history.term,
                history.index,
                listed(&brokers),
                listed(&removed),
            ),
        };
        let (fates, repeats) = (old.fates(&recovering), repeated(&old));
        add_losses(&mut recovering.summary, &fates, repeats.as_deref());
        let image = old.recovered(&recovering);
        Ok(Self {
            snapshot: first_snapshot(&image, source, history.term + TERMS_SKIPPED),
            fates,
            repeats,
            strays: strays(&offers, &old),
            offers,
            source,
            removed,
            hash,
            image,
        })
    }

    /// The number of this recovery in the life of the cluster.
    #[must_use]
    pub const fn generation(&self) -> u32 {
        self.image.generation().number
    }

    /// The new Raft id of a survivor.
    ///
    /// # Panics
    /// If the broker is not one.
    #[must_use]
    pub fn raft_id(&self, broker: BrokerId) -> u64 {
        match self.image.membership().member(broker) {
            Some(member) => member.raft_id,
            None => model::invariant!("only a survivor is recovered"),
        }
    }

    /// The metadata log with which a survivor starts.
    #[must_use]
    pub fn files(&self, broker: BrokerId, cluster: &str) -> Vec<Write> {
        bootstrap_from(&identity(self.raft_id(broker), cluster), &self.snapshot)
    }
}

fn check_company(offers: &[Offer]) -> Result<(), Rejection> {
    for (one, next) in offers.iter().zip(offers.iter().skip(1)) {
        if one.cluster != next.cluster {
            let [one, next] = [one, next]
                .map(|it| format!("broker {} of cluster {}", it.broker, uuid_text(&it.cluster)));
            return Err(Rejection::new(
                format!("{one} and {next} do not belong together"),
                "name only directories and offers of one cluster",
            ));
        }
        if one.broker == next.broker {
            return Err(Rejection::new(
                format!("broker {} is offered twice", one.broker),
                "name only the directory that it used last",
            ));
        }
    }
    Ok(())
}

/// Raft would elect this log too. It contains every entry that any survivor has applied.
fn newest(offers: &[Offer]) -> Result<(BrokerId, &History), Rejection> {
    let readable = offers
        .iter()
        .rev()
        .filter_map(|offer| Some((offer.broker, offer.history.as_ref()?)));
    let newest =
        readable.max_by_key(|(_, one)| (Generation::of(one.raft_id).number, one.term, one.index));
    newest.ok_or_else(|| {
        Rejection::new(
            "no survivor has a readable metadata log",
            "add a directory whose raft/ is intact; `rapidmq check DIR` names the damage",
        )
    })
}

fn check_members(offers: &[Offer], image: &Image) -> Result<(), Rejection> {
    if !image.is_clustered() || !image.membership().is_founded() {
        return Err(Rejection::new(
            "this broker has never been part of a cluster, so it has lost no quorum",
            "start it with `rapidmq serve`",
        ));
    }
    let is_member = |offer: &&Offer| {
        let member = image.membership().member(offer.broker);
        let profile = image
            .broker(offer.broker)
            .and_then(|one| one.profile.as_ref());
        member.is_some_and(|member| member.disk == offer.disk)
            && profile.is_some()
            && image.has_joined(offer.broker)
    };
    offers.iter().find(|offer| !is_member(offer)).map_or(Ok(()), |offer| {
        Err(Rejection::new(
            format!(
                "the newest metadata does not know this directory of broker {}: it was replaced or removed, or it never served",
                offer.broker
            ),
            "leave it out, and keep it for its records",
        ))
    })
}

fn check_need(offers: &[Offer], newest: &History, image: &Image) -> Result<(), Rejection> {
    let current = offers.iter().filter_map(|offer| {
        let raft_id = offer.history.as_ref()?.raft_id;
        (image.membership().member(offer.broker)?.raft_id == raft_id).then_some(raft_id)
    });
    let current: Vec<u64> = current.collect();
    let has_majority = |voters: &Vec<u64>| {
        voters.is_empty()
            || 2 * voters.iter().filter(|node| current.contains(node)).count() > voters.len()
    };
    // A survivor with a damaged or an older log can follow only through a recovery.
    if current.len() == offers.len() && newest.voters.iter().all(has_majority) {
        return Err(Rejection::new(
            "these brokers are a majority of the voters, so they need no recovery",
            "start them, and replace the other disks as docs/cluster.md says",
        ));
    }
    // Half of each range is far more than a recovery skips.
    let has_room = newest.term < TERM_MAX / 2 && newest.index < INDEX_MAX / 2;
    match has_room && image.generation().number < GENERATION_MAX {
        true => Ok(()),
        false => Err(Rejection::new(
            format!(
                "a cluster can be recovered {GENERATION_MAX} times, and this one has no recovery left"
            ),
            "start a majority of its voters, and mirror the topics into a new cluster",
        )),
    }
}

fn survivors(offers: &[Offer], image: &Image) -> BTreeMap<BrokerId, BTreeSet<TopicPartition>> {
    let each = offers.iter().map(|offer| {
        // With an intact metadata log, the image is not older than the disk. An in-sync replica without a log is then empty.
        let complete = image.partitions().filter(|(_, state)| {
            offer.history.is_some()
                && state
                    .isr
                    .iter()
                    .chain(&state.elr)
                    .any(|one| *one == offer.broker)
        });
        let logs = offer.logs.iter().copied().chain(complete.map(|(tp, _)| tp));
        (offer.broker, logs.collect())
    });
    each.collect()
}

/// The summary of the first of the recoveries after which no broker has started. Only that one knew the in-sync sets.
fn repeated(image: &Image) -> Option<String> {
    let summary = &image.unstarted_recovery()?.summary;
    summary.rsplit(REPEATS).next().map(str::to_owned)
}

fn add_losses(summary: &mut String, fates: &[(String, Fate)], repeats: Option<&str>) {
    let count = |wanted: Fate| fates.iter().filter(|(_, fate)| *fate == wanted).count();
    let losses = format!(" behind={} lost={}", count(Fate::Behind), count(Fate::Lost));
    summary.push_str(&losses);
    summary.extend(repeats.into_iter().flat_map(|earlier| [REPEATS, earlier]));
    // The decoder of the snapshot refuses a longer text.
    while summary.len() > NAME_BYTES_MAX {
        summary.pop();
    }
}

fn strays(offers: &[Offer], image: &Image) -> Vec<(BrokerId, TopicPartition)> {
    let logs = offers
        .iter()
        .flat_map(|offer| offer.logs.iter().map(|tp| (offer.broker, *tp)));
    logs.filter(|(_, tp)| image.partition(*tp).is_none() && !image.is_deleted(tp.topic))
        .collect()
}

/// The source is the only voter. The quorum then grows as it does in a new cluster.
fn first_snapshot(image: &Image, source: BrokerId, term: u64) -> Snapshot {
    let mut configuration = Configuration::default();
    for (broker, member) in image.membership().members() {
        match broker == source {
            true => configuration.voters.push(member.raft_id),
            false => configuration.learners.push(member.raft_id),
        }
    }
    assert!(
        configuration.learners.is_sorted(),
        "the survivors share one admission"
    );
    Snapshot {
        index: image.index().get(),
        term,
        configuration,
        data: encode_image(image),
    }
}

fn listed(brokers: &[BrokerId]) -> String {
    let mut named = Vec::from_iter(brokers.iter().take(NAMED_MAX).map(ToString::to_string));
    named.extend((brokers.len() > NAMED_MAX).then(|| "...".to_owned()));
    named.join(",")
}
