//! Tests of the visibility of transactional records.

use super::*;

const fn at(offset: u64) -> Offset {
    Offset::new(offset)
}

const fn of(producer: u64, first: u64) -> (ProducerId, Offset) {
    (ProducerId::new(producer), at(first))
}

fn firsts(found: &[Aborted]) -> Vec<u64> {
    found.iter().map(|aborted| aborted.first.get()).collect()
}

#[test]
fn the_oldest_open_transaction_holds_everything_behind_it_back() {
    let mut transactions = Transactions::default();
    assert_eq!(transactions.first_undecided(), None);
    transactions.begin(at(3));
    transactions.begin(at(5));
    assert_eq!(transactions.first_undecided(), Some(at(3)));
    transactions.end(of(1, 3), at(7), Outcome::Committed);
    transactions.reveal_markers(at(8));
    assert_eq!(transactions.first_undecided(), Some(at(5)));
}

#[test]
fn a_marker_counts_when_readers_may_see_it() {
    let mut transactions = Transactions::default();
    transactions.begin(at(3));
    transactions.end(of(1, 3), at(7), Outcome::Committed);
    transactions.reveal_markers(at(7));
    assert_eq!(transactions.first_undecided(), Some(at(3)));
    transactions.reveal_markers(at(8));
    assert_eq!(transactions.first_undecided(), None);
    assert!(transactions.is_empty());
}

#[test]
fn a_reader_hears_of_the_aborted_transactions_in_his_range_and_of_no_others() {
    let mut transactions = Transactions::default();
    // One that spans others, one that was committed, one behind them.
    transactions.begin(at(0));
    transactions.begin(at(2));
    transactions.end(of(2, 2), at(4), Outcome::Aborted);
    transactions.begin(at(5));
    transactions.end(of(3, 5), at(6), Outcome::Committed);
    transactions.end(of(1, 0), at(8), Outcome::Aborted);
    transactions.begin(at(9));
    transactions.end(of(2, 9), at(10), Outcome::Aborted);
    assert_eq!(firsts(&transactions.aborted_in(at(0), at(1))), [0]);
    assert_eq!(firsts(&transactions.aborted_in(at(0), at(11))), [0, 2, 9]);
    assert_eq!(firsts(&transactions.aborted_in(at(5), at(7))), [0]);
    assert_eq!(firsts(&transactions.aborted_in(at(9), at(11))), [9]);
    assert_eq!(firsts(&transactions.aborted_in(at(11), at(20))), [0; 0]);
    transactions.trim(at(9));
    assert_eq!(firsts(&transactions.aborted_in(at(0), at(11))), [9]);
}
