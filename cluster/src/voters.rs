//! Which members vote.
//!
//! Owns: the next configuration of the quorum.
//! Never: takes the vote from a member that is merely down; lowers the number of voters while enough members stay.
//! Invariants: there are one, three or five voters; they change only through a joint configuration.
//! Source: docs/design/metadata.md#membership, ADR-0037.

use raft_host::Configuration;

/// An even number of voters survives no more failures than the odd number below it.
const VOTER_COUNTS: [usize; 2] = [5, 3];

/// The configuration that should follow `present`, if any.
///
/// `members` are the Raft ids in the image, ascending, and `staying` those that are not leaving. A node `is_fit` if it is
/// reachable and has caught up.
pub(crate) fn plan(
    present: &Configuration,
    (members, staying): (&[u64], &[u64]),
    is_fit: impl Fn(u64) -> bool,
) -> Option<Configuration> {
    let mut next = Configuration::of(&present.voters);
    if !present.is_joint() {
        let voters = choose(present, staying, &is_fit);
        // The joint configuration needs a majority of the new voters to end.
        let has_majority = 2 * voters.iter().filter(|node| is_fit(**node)).count() > voters.len();
        if voters != present.voters && has_majority {
            next.outgoing = std::mem::replace(&mut next.voters, voters);
        }
    }
    next.learners = members
        .iter()
        .copied()
        .filter(|node| !next.is_voter(*node))
        .collect();
    (next != *present).then_some(next)
}

fn choose(present: &Configuration, staying: &[u64], is_fit: impl Fn(u64) -> bool) -> Vec<u64> {
    let (mut voters, lost): (Vec<u64>, Vec<u64>) = present
        .voters
        .iter()
        .partition(|node| staying.contains(node));
    // A quorum that shrinks keeps the voters that work.
    voters.sort_by_key(|node| !is_fit(*node));
    voters.extend(
        present
            .learners
            .iter()
            .filter(|node| staying.contains(node) && is_fit(**node)),
    );
    let kept = present.voters.len().min(seats(staying.len()));
    let count = kept.max(seats(voters.len()));
    // The id of a lost disk or of a leaving broker keeps its seat until a learner can take it.
    voters.extend(lost);
    voters.truncate(count);
    voters.sort_unstable();
    assert_eq!(voters.len(), count, "every seat is taken");
    voters
}

/// The number of voters that so many nodes give.
fn seats(nodes: usize) -> usize {
    let mut counts = VOTER_COUNTS.into_iter();
    counts.find(|count| *count <= nodes).unwrap_or(1)
}
