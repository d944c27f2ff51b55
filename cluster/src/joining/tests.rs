//! The formats of a join.

use api::Secret;
use model::ids::BrokerId;
use model::time::Timestamp;

use super::{KeyFile, PendingJoin, Seat, Token, TokenError};

fn token(address: &str) -> Vec<u8> {
    let token = Token {
        cluster: [1; 16],
        authority: [2; 32],
        secret: Secret::new([77; 32]),
        expires: Timestamp::from_millis(5),
        addresses: vec![address.to_owned()],
    };
    token.encode().expose().to_vec()
}

#[test]
fn a_token_survives_line_breaks_and_hides_its_secret() {
    let text = token("[::1]:9393");
    let read = Token::decode(&Vec::from_iter(text.chunks(40)).join(&b"\r\n "[..])).unwrap();
    assert_eq!(read.encode().expose(), text);
    assert_eq!(read.addresses, ["[::1]:9393"]);
    assert!(!format!("{read:?}").contains("77"));
}

#[test]
fn every_cut_and_every_changed_character_of_a_token_is_noticed() {
    let text = token("a:1");
    for at in 0..text.len() {
        let mut changed = text.clone();
        changed[at] = if text[at] == b'A' { b'B' } else { b'A' };
        let expected = if at < 5 {
            TokenError::Foreign
        } else {
            TokenError::Damaged
        };
        assert_eq!(Token::decode(&changed).unwrap_err(), expected);
        assert_eq!(Token::decode(&text[..at]).unwrap_err(), expected);
    }
}

#[test]
fn an_address_with_an_escape_sequence_is_refused() {
    assert_eq!(
        Token::decode(&token("\x1b[2J:1")).unwrap_err(),
        TokenError::Damaged
    );
}

#[test]
fn a_pending_join_is_read_back_and_is_no_key_file() {
    for seat in [
        None,
        Some(Seat {
            broker: BrokerId::new(2),
            raft_id: 9,
        }),
    ] {
        let pending = PendingJoin {
            claim: [4; 16],
            seat,
        };
        assert_eq!(PendingJoin::decode(&pending.encode()).unwrap(), pending);
        assert!(KeyFile::decode(&pending.encode()).is_err());
    }
}
