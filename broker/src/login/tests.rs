//! Logins and tokens against a real image, in virtual time.

use std::sync::atomic::{AtomicU64, Ordering};

use api::error::MetadataError;
use api::token::{Asker, NewToken, TokenError, TokenReply, TokenRequest, TokenView};
use crypto::scram::Client;
use model::ids::MetaIndex;
use model::time::Timestamp;

use super::recent::GENERATION_MAX;
use super::*;
use crate::metadata::codec::{decode_image, encode_command, encode_image};
use crate::metadata::tokens::{Token, USER_TOKENS_MAX};
use crate::metadata::{MetadataCommand, MetadataResult, StateMachine, UserChange};

const HOME: &str = "10.0.0.1";
const HOUR_MS: i64 = 3_600_000;

/// Accepts `valid.NAME` until its keys change.
#[derive(Debug, Default)]
struct Keys(AtomicU64);

impl Provider for Keys {
    fn edition(&self) -> u64 {
        self.0.load(Ordering::Relaxed)
    }

    fn verify(&self, token: &[u8], _now_ms: i64) -> Result<Identity, JwtError> {
        match std::str::from_utf8(token).unwrap().split_once('.') {
            Some(("valid", name)) if self.edition() == 0 => Ok(Identity {
                name: name.into(),
                roles: Vec::new(),
                expires_ms: 60_000,
            }),
            Some(("new", _)) => Err(JwtError::KeysPending),
            _ => Err(JwtError::Signature),
        }
    }
}

struct World {
    logins: Logins,
    keys: Arc<Keys>,
    image: Image,
    meters: ShardMeters,
    now: Now,
    jobs: usize,
}

fn password(user: &str, password: &str) -> LoginInput {
    LoginInput::Password(user.into(), Secret::new(password))
}

fn bearer(token: &str) -> LoginInput {
    LoginInput::Bearer(Secret::new(token))
}

fn asker(user: &str, proof: Proof) -> Asker {
    Asker {
        principal: Arc::new(Principal::new(user, HOME.parse().unwrap(), proof)),
        is_admin: user == "admin",
    }
}

fn verdict(step: &LoginStep) -> String {
    match step {
        LoginStep::Welcome { principal, .. } => &principal.user,
        LoginStep::Refused {
            retry_after: None, ..
        } => "refused",
        LoginStep::Refused { .. } => "throttled",
        LoginStep::Unavailable => "unavailable",
        LoginStep::Wait { .. } => "wait",
        LoginStep::Work(_) => "work",
        LoginStep::Challenge { token, .. } => std::str::from_utf8(token.expose()).unwrap(),
    }
    .to_owned()
}

impl World {
    /// The password of each user is "right".
    fn new() -> Self {
        let keys = Arc::new(Keys::default());
        let config = LoginConfig {
            provider: Some(keys.clone()),
            name_prefix: "oauth:".into(),
            reserved_names: vec!["root".into()],
            session_max: None,
        };
        let mut world = Self {
            logins: Logins::new(config, &[1; 32]),
            keys,
            image: Image::default(),
            meters: ShardMeters::default(),
            now: Now::default(),
            jobs: 0,
        };
        for user in ["admin", "anna", "bert"] {
            world.set(user, Some(("right", 1)));
        }
        world
    }

    fn apply(&mut self, command: &MetadataCommand) -> Result<(), MetadataError> {
        encode_command(command).unwrap();
        let index = MetaIndex::new(self.image.index().get() + 1);
        let (image, MetadataResult::Each(mut each), _) =
            StateMachine::apply(&self.image, index, command)
        else {
            panic!("one result per change");
        };
        // Every test thus also shows that a restart keeps what logins need.
        self.image = decode_image(&encode_image(&image)).unwrap();
        each.remove(0)
    }

    fn set(&mut self, user: &str, password: Option<(&str, u32)>) {
        let (hash, salt) = (Hash::Sha512, format!("{user:0>25}").into_bytes());
        let verifier = password.map(|(password, iterations)| {
            Verifier::of_salted(
                hash,
                &hash.salted(password.as_bytes(), &salt, iterations),
                &salt,
                iterations,
            )
        });
        self.apply(&MetadataCommand::AlterUsers(vec![UserChange {
            user: user.into(),
            hash,
            verifier,
        }]))
        .unwrap();
    }

    fn advance(&mut self, millis: i64) {
        self.now.instant = self
            .now
            .instant
            .after(Duration::from_millis(millis.cast_unsigned()));
        self.now.wall = self.now.wall.plus_millis(millis);
    }

    fn step(&mut self, address: &str, input: LoginInput) -> LoginStep {
        let scene = Scene {
            now: self.now,
            address: address.parse().unwrap(),
            image: &self.image,
            meters: &self.meters,
        };
        self.logins.step(scene, input)
    }

    fn finish(&mut self, address: &str, step: LoginStep) -> LoginStep {
        let LoginStep::Work(job) = step else {
            return step;
        };
        self.jobs += 1;
        self.step(address, LoginInput::Resume(job.run()))
    }

    fn run(&mut self, address: &str, input: LoginInput) -> LoginStep {
        let step = self.step(address, input);
        self.finish(address, step)
    }

    fn check(&mut self, address: &str, input: LoginInput) -> String {
        verdict(&self.run(address, input))
    }

    /// The final message of SCRAM, ready to be sent.
    fn scram(&mut self, user: &str, password: &[u8]) -> LoginInput {
        let client = Client::new(Hash::Sha512, user, b"nonce");
        let hello = LoginInput::Sasl(Mechanism::ScramSha512, Secret::new(client.hello()));
        let LoginStep::Challenge { token, exchange } = self.step(HOME, hello) else {
            panic!("every name is challenged");
        };
        LoginInput::Answer(
            exchange,
            Secret::new(client.prove(token.expose(), password).unwrap().0),
        )
    }

    fn tokens(&mut self, asker: &Asker, request: TokenRequest) -> Result<TokenReply, TokenError> {
        match self
            .logins
            .plan_tokens(self.now.wall, &self.image, asker, request)?
        {
            (TokenReply::Work(job), _) => self.tokens(asker, TokenRequest::Store(job.run())),
            (reply, Some(change)) => Ok(self.apply(&change).map(|()| reply)?),
            (reply, None) => Ok(reply),
        }
    }

    /// A token of anna for an hour.
    fn mint(&mut self, asker: &Asker) -> Result<(TokenView, Secret), TokenError> {
        let new = NewToken {
            user: Some("anna".into()),
            roles: vec!["producer".into()],
            lifetime: Some(Duration::from_secs(3_600)),
        };
        match self.tokens(asker, TokenRequest::Create(new))? {
            TokenReply::Created(view, text) => Ok((*view, text)),
            other => panic!("{other:?}"),
        }
    }
}

#[test]
fn ten_thousand_wrong_passwords_get_fourteen_checks_and_lock_nobody_else_out() {
    for name in ["anna", "nobody"] {
        let mut world = World::new();
        let mut checked = 0;
        for guess in 0..10_000 {
            checked +=
                usize::from(world.check(HOME, password(name, &guess.to_string())) == "refused");
            world.advance(10);
        }
        // Five at once, seven after pauses of 0.25 to 16 s, two after 30 s each.
        assert_eq!((checked, world.jobs), (14, 14));
        assert_eq!(
            world.check("::ffff:10.0.0.1", password(name, "right")),
            "throttled"
        );
        assert_eq!(world.check("10.0.0.2", password("anna", "right")), "anna");
        assert_eq!(world.check(HOME, password("bert", "right")), "bert");
        world.advance(30_000);
        assert_eq!(world.check(HOME, password("anna", "right")), "anna");
    }
}

#[test]
fn guesses_that_are_abandoned_before_their_verdict_count_and_the_cache_is_no_oracle() {
    let mut world = World::new();
    assert_eq!(world.check("10.9.0.1", password("anna", "right")), "anna");
    let steps = (0..100).map(|_| verdict(&world.step(HOME, password("anna", "guess"))));
    assert_eq!(steps.filter(|step| step == "work").count(), 5);
    assert_eq!(world.check(HOME, password("anna", "right")), "wait");
}

#[test]
fn challenges_that_were_collected_in_parallel_give_no_more_guesses() {
    let mut world = World::new();
    world.set("anna", Some(("right", 4_096)));
    let answers: Vec<_> = (0..7).map(|_| world.scram("anna", b"guess")).collect();
    let verdicts: Vec<_> = answers
        .into_iter()
        .map(|one| world.check(HOME, one))
        .collect();
    assert_eq!(verdicts[4..], ["refused", "wait", "wait"]);
}

#[test]
fn a_thousand_right_logins_at_once_cost_five_checks() {
    let mut world = World::new();
    let steps: Vec<_> = (0..1_000)
        .map(|_| world.step(HOME, password("anna", "right")))
        .collect();
    for step in steps {
        let last = match step {
            LoginStep::Wait { exchange, .. } => world.run(HOME, LoginInput::Resume(exchange)),
            step => world.finish(HOME, step),
        };
        assert_eq!(verdict(&last), "anna");
    }
    assert_eq!(world.jobs, 5);
}

#[test]
fn trying_many_names_exhausts_the_network_but_not_neighbours_or_known_clients() {
    let mut world = World::new();
    world.check(HOME, password("anna", "right"));
    let verdicts = (0..1_000).map(|name| world.check(HOME, password(&name.to_string(), "guess")));
    assert_eq!(verdicts.filter(|one| one == "refused").count(), 100);
    assert_eq!(world.check(HOME, password("anna", "right")), "anna");
    assert_eq!(world.check(HOME, password("bert", "right")), "wait");
    assert_eq!(world.check(HOME, bearer("valid.x")), "oauth:x");
    for user in ["bert", "admin"] {
        assert_eq!(world.check("10.0.0.2", password(user, "right")), user);
    }
}

#[test]
fn a_new_ipv6_address_for_every_guess_does_not_help() {
    let mut world = World::new();
    for host in 0..2_000 {
        world.check(&format!("2001:db8::{host:x}"), password("anna", "guess"));
    }
    assert_eq!(world.jobs, 256);
    assert_eq!(
        world.check("2001:db8::1:1", password("bert", "right")),
        "unavailable"
    );
    assert_eq!(
        world.check("2001:db8:0:1::1", password("anna", "right")),
        "anna"
    );
}

#[test]
fn tables_that_strangers_fill_keep_two_generations() {
    let mut table = Recent::new(Duration::MAX);
    let keys = 0..5 * GENERATION_MAX;
    keys.clone()
        .for_each(|key| table.put(Instant::ZERO, key, ()));
    let kept = keys.filter(|key| table.get(Instant::ZERO, key).is_some());
    assert!(kept.eq(3 * GENERATION_MAX..5 * GENERATION_MAX));
}

#[test]
fn an_old_password_opens_nothing_from_the_cache_or_half_way_through_a_login() {
    let mut world = World::new();
    world.set("anna", Some(("right", 4_096)));
    let (proof, checking) = (
        world.scram("anna", b"right"),
        world.step(HOME, password("anna", "right")),
    );
    world.check(HOME, password("anna", "right"));
    assert_eq!(
        verdict(&world.step(HOME, password("anna", "right"))),
        "anna"
    );
    world.set("anna", Some(("new", 1)));
    assert_eq!(world.check(HOME, proof), "refused");
    assert_eq!(verdict(&world.finish(HOME, checking)), "refused");
    assert_eq!(world.check(HOME, password("anna", "right")), "refused");
}

#[test]
fn the_challenge_of_an_unknown_name_looks_like_most_and_outlasts_changes_of_users() {
    let mut world = World::new();
    let decoy = world.image.decoy(Hash::Sha512, "nobody");
    let real = world.image.user("anna").unwrap().sha512.as_ref().unwrap();
    assert_eq!(decoy.shape(), real.shape());
    world.set("admin", Some(("new", 7)));
    assert_eq!(world.image.decoy(Hash::Sha512, "nobody"), decoy);
}

#[test]
fn a_refusal_comes_at_the_same_time_however_long_the_check_took_and_records_no_unknown_name() {
    let mut world = World::new();
    for (name, took, recorded) in [("anna", 3, "User:anna"), ("my password", 20, "")] {
        let step = world.step(HOME, password(name, "guess"));
        world.advance(took);
        let LoginStep::Refused { delay, .. } = world.finish(HOME, step) else {
            panic!("wrong");
        };
        assert_eq!(
            delay + Duration::from_millis(took.cast_unsigned()),
            REFUSAL_DELAY
        );
        assert_eq!(world.logins.poll_failure().unwrap().principal, recorded);
    }
}

#[test]
fn messages_of_plain_and_oauthbearer_are_read_strictly() {
    use Mechanism::{OAuthBearer, Plain};
    for (mechanism, message, expected) in [
        (Plain, "anna\0anna\0right", "anna"),
        (Plain, "admin\0anna\0right", "refused"),
        (Plain, "\0anna\0right\0", "refused"),
        (Plain, "\0nobody\0", "refused"),
        (OAuthBearer, "n,,\x01auth=Bearer valid.x\x01\x01", "oauth:x"),
        (
            OAuthBearer,
            "n,a=x,\x01host=h\x01auth=bearer valid.x\x01k=v\x01\x01",
            "oauth:x",
        ),
        (
            OAuthBearer,
            "n,a=admin,\x01auth=Bearer valid.x\x01\x01",
            INVALID_TOKEN,
        ),
        (
            OAuthBearer,
            "n,,\x01auth=Bearer forged.x\x01\x01",
            INVALID_TOKEN,
        ),
        (OAuthBearer, "n,,\x01auth=Basic valid.x\x01\x01", "refused"),
        (OAuthBearer, "\x01", "refused"),
    ] {
        let input = LoginInput::Sasl(mechanism, Secret::new(message));
        assert_eq!(World::new().check(HOME, input), expected, "{message:?}");
    }
}

#[test]
fn the_subject_of_a_token_never_becomes_a_local_user() {
    let mut world = World::new();
    assert_eq!(world.check(HOME, bearer("valid.admin")), "oauth:admin");
    world.logins.config.name_prefix.clear();
    for (token, expected) in [
        ("valid.admin", "refused"),
        ("valid.root", "refused"),
        ("valid.carla", "carla"),
    ] {
        assert_eq!(world.check(HOME, bearer(token)), expected);
    }
}

#[test]
fn a_remembered_jwt_ends_with_its_expiry_and_with_its_key() {
    let changes: [fn(&mut World); 2] = [
        |world| world.advance(60_000),
        |world| world.keys.0.store(1, Ordering::Relaxed),
    ];
    for change in changes {
        let mut world = World::new();
        world.check(HOME, bearer("valid.x"));
        assert_eq!(verdict(&world.step(HOME, bearer("valid.x"))), "oauth:x");
        change(&mut world);
        assert_eq!(world.check(HOME, bearer("valid.x")), "refused");
    }
}

#[test]
fn a_token_whose_key_is_being_fetched_is_not_called_wrong() {
    let mut world = World::new();
    for _ in 0..10 {
        assert_eq!(world.check(HOME, bearer("new.x")), "unavailable");
    }
}

#[test]
fn an_access_token_acts_as_its_user_by_every_mechanism_until_it_expires() {
    let mut world = World::new();
    let (view, text) = world.mint(&asker("anna", Proof::Password)).unwrap();
    world.logins.config.session_max = Some(Duration::from_secs(60));
    world.advance(HOUR_MS - 1);
    let scram = world.scram(&view.id, text.expose());
    for input in [
        scram,
        LoginInput::Password(view.id.clone(), text.clone()),
        LoginInput::Bearer(text.clone()),
    ] {
        let LoginStep::Welcome {
            principal,
            lifetime,
            ..
        } = world.run(HOME, input)
        else {
            panic!("valid");
        };
        assert_eq!(
            (&*principal.user, &principal.proof),
            ("anna", &Proof::AccessToken)
        );
        assert_eq!(principal.roles, ["producer"]);
        assert_eq!(lifetime, Some(Duration::from_millis(1)));
    }
    assert_eq!(world.check(HOME, bearer(&view.id)), "refused");
    assert_eq!(
        world.check(HOME, LoginInput::Password("anna".into(), text.clone())),
        "refused"
    );
    world.advance(1);
    assert_eq!(world.check(HOME, LoginInput::Bearer(text)), "refused");
}

#[test]
fn no_token_is_stronger_or_lives_longer_than_the_login_that_made_it() {
    let mut world = World::new();
    for (user, proof, error) in [
        ("bert", Proof::Password, TokenError::Denied),
        ("anna", Proof::Certificate, TokenError::Denied),
        ("anna", Proof::AccessToken, TokenError::WrongLogin),
        ("admin", Proof::AccessToken, TokenError::WrongLogin),
        ("admin", Proof::None, TokenError::WrongLogin),
    ] {
        assert_eq!(world.mint(&asker(user, proof)).unwrap_err(), error);
    }
    let mut brief = asker("admin", Proof::Bearer);
    Arc::make_mut(&mut brief.principal).expires_ms = Some(5_000);
    assert_eq!(world.mint(&brief).unwrap().0.expires_ms, 5_000);
}

#[test]
fn a_token_is_seen_and_revoked_by_its_user_and_administrators_only() {
    let mut world = World::new();
    let (view, text) = world.mint(&asker("admin", Proof::Password)).unwrap();
    for (user, count) in [("anna", 1), ("admin", 1), ("bert", 0)] {
        let listed = world.tokens(&asker(user, Proof::Password), TokenRequest::List);
        assert!(matches!(listed, Ok(TokenReply::Listed(views)) if views.len() == count));
    }
    for (user, error, login) in [
        ("bert", Some(TokenError::UnknownToken), "anna"),
        ("anna", None, "refused"),
    ] {
        let revoked = world.tokens(
            &asker(user, Proof::Password),
            TokenRequest::Revoke(view.id.clone()),
        );
        assert_eq!(revoked.err(), error);
        assert_eq!(world.check(HOME, LoginInput::Bearer(text.clone())), login);
    }
}

#[test]
fn a_new_user_does_not_inherit_the_tokens_of_a_deleted_namesake() {
    let mut world = World::new();
    let (_, text) = world.mint(&asker("anna", Proof::Password)).unwrap();
    world.set("anna", None);
    world.set("anna", Some(("right", 1)));
    assert_eq!(world.check(HOME, LoginInput::Bearer(text)), "refused");
}

#[test]
fn the_tokens_of_a_user_are_bounded_and_expired_ones_make_room() {
    let (mut world, anna) = (World::new(), asker("anna", Proof::Password));
    let (view, _) = world.mint(&anna).unwrap();
    for id in 1..USER_TOKENS_MAX {
        let token = Token {
            view: TokenView {
                id: id.to_string(),
                ..view.clone()
            },
            verifiers: User::default(),
        };
        world
            .apply(&MetadataCommand::CreateToken(Box::new(token)))
            .unwrap();
    }
    assert!(matches!(
        world.mint(&anna),
        Err(TokenError::Metadata(MetadataError::LimitReached(_)))
    ));
    world.now.wall = Timestamp::from_millis(HOUR_MS);
    world.mint(&anna).unwrap();
    assert_eq!(world.image.tokens().count(), 1);
}
