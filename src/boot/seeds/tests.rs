//! Tests of the choice between founding, joining and waiting.
//!
//! Owns: every combination of two other seeds.
//! Never: part of the product.
//! Invariants: no seed is asked.
//! Source: ADR-0049.

use super::{Endpoint, Seeds, Sight, Step, choose};

#[test]
fn only_the_first_seed_founds_and_only_if_all_others_are_empty() {
    let seed = Endpoint::parse("b:9494").unwrap();
    let sights = [
        Sight::Serving,
        Sight::Empty,
        Sight::Unknown("silent".to_owned()),
    ];
    let pairs = sights
        .iter()
        .flat_map(|one| sights.iter().map(move |other| [one, other]));
    for pair in pairs {
        let others = pair.map(|sight| (&seed, sight.clone()));
        for position in 0..3 {
            let step = choose(position, &others);
            let may_found = position == 0 && pair == [&Sight::Empty; 2];
            assert_eq!(step == Step::Found, may_found);
            assert_eq!(
                matches!(step, Step::Join(_)),
                pair.contains(&&Sight::Serving)
            );
        }
    }
    assert_eq!(choose(0, &[]), Step::Found);
}

#[test]
fn seeds_on_other_machines_need_an_authority() {
    for (list, has_authority, is_trusted) in [
        ("a:1,b:1", false, false),
        ("127.0.0.1:1,b:1", false, false),
        ("a:1,b:1", true, true),
        ("a:1", false, true),
        ("127.0.0.1:1,127.0.0.2:1", false, true),
    ] {
        let seeds = Seeds {
            all: Vec::from_iter(list.split(',').map(|one| Endpoint::parse(one).unwrap())),
            has_authority,
            look: |_| Sight::Empty,
            invite: |_| Err(String::new()),
        };
        assert_eq!(seeds.require_authority().is_ok(), is_trusted, "{list}");
    }
}
