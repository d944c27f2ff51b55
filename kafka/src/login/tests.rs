//! Logins, against a broker that knows one user.
//!
//! Owns: both forms of tokens, refusals and delays.
//! Never: part of the product; does no arithmetic, which `crypto` has tests for.
//! Invariants: no clocks, no ports.
//! Source: KIP-43, KIP-152.

use api::access::Proof;
use api::{Command, ConnectionContext, GroupReply};
use kafka_wire::{HeartbeatRequest, MetadataRequest};
use model::time::Timestamp;

use super::*;
use crate::conversation::{Conversation, context, frame, text};
use crate::tab::tests::Fixed;

const MECHANISMS: [Mechanism; 2] = [Mechanism::ScramSha256, Mechanism::ScramSha512];

fn conversation() -> Conversation {
    conversation_in(context())
}

fn conversation_in(context: ConnectionContext) -> Conversation {
    let now = Now {
        instant: Instant::from_nanos(1_000_000_000),
        wall: Timestamp::from_millis(1_700_000_000_000),
    };
    let factory = login_factory(KafkaConfig::default(), MECHANISMS.to_vec());
    Conversation::over(factory(context, now))
}

fn handshake(mechanism: &str) -> SaslHandshakeRequest {
    build!(SaslHandshakeRequest {
        mechanism: text(mechanism)
    })
}

fn token(bytes: &'static [u8]) -> SaslAuthenticateRequest {
    build!(SaslAuthenticateRequest {
        auth_bytes: Bytes::from_static(bytes)
    })
}

fn heartbeat() -> HeartbeatRequest {
    build!(HeartbeatRequest {
        group_id: text("g"),
        generation_id: 1,
        member_id: text("m"),
    })
}

fn welcome(user: &str, address: IpAddr) -> LoginStep {
    LoginStep::Welcome {
        token: Secret::new("welcome"),
        principal: Arc::new(Principal::new(user, address, Proof::Password)),
        lifetime: Some(Duration::from_secs(60)),
    }
}

/// Checks one token: "hello" is challenged, "proof" after it logs anna in, and "bert" logs bert in.
/// Any other is wrong.
fn judge(command: Command) -> Reply {
    let Command::Login(LoginCommand::Step { address, input }) = command else {
        panic!("a token: {command:?}");
    };
    assert_eq!(address, context().peer.ip());
    let step = match input {
        LoginInput::Sasl(_, token) if token.expose() == b"hello" => LoginStep::Challenge {
            token: Secret::new("challenge"),
            exchange: Parcel::new(()),
        },
        LoginInput::Sasl(_, token) if token.expose() == b"bert" => welcome("bert", address),
        LoginInput::Answer(_, token) if token.expose() == b"proof" => welcome("anna", address),
        LoginInput::Resume(user) => welcome(user.take::<&str>().expect("a name"), address),
        _ => LoginStep::Refused {
            delay: Duration::from_millis(100),
            retry_after: None,
        },
    };
    LoginReply::Step(step).into()
}

fn beat(client: &mut Conversation) {
    let beaten = client.round(&heartbeat(), 4, |_| GroupReply::Heartbeat(Ok(())).into());
    assert_eq!(beaten.error_code, 0);
}

fn assert_expired(client: &mut Conversation) {
    let ended = client
        .feed(&frame(&heartbeat(), 4, 99))
        .expect_err("too late");
    assert!(ended.to_string().contains("has expired"), "{ended}");
    assert!(client.commands().is_empty());
}

fn log_in(client: &mut Conversation) {
    let shaken = client.local(&handshake("SCRAM-SHA-256"), 1);
    assert_eq!(shaken.error_code, 0);
    let challenge = client.round(&token(b"hello"), 2, judge);
    assert_eq!(&challenge.auth_bytes[..], b"challenge");
    let welcome = client.round(&token(b"proof"), 2, judge);
    assert_eq!(
        (welcome.error_code, &welcome.auth_bytes[..]),
        (0, &b"welcome"[..])
    );
    assert_eq!(welcome.session_lifetime_ms, 60_000);
}

/// Nisshi #665: a second handshake was refused.
#[test]
fn a_login_is_renewed_before_or_after_its_end_and_serves_only_until_then() {
    let mut client = conversation();
    for pause in [0, 50_000, 50_000, 600_000] {
        client.advance(pause);
        log_in(&mut client);
        beat(&mut client);
    }
    client.advance(59_999);
    // A renewal that is begun and never finished gains no time.
    client.local(&handshake("SCRAM-SHA-256"), 1);
    beat(&mut client);
    client.advance(1);
    assert_expired(&mut client);
}

#[test]
fn requests_before_a_renewal_are_answered_before_it() {
    let mut client = conversation();
    log_in(&mut client);
    let both = [
        frame(&heartbeat(), 4, 7),
        frame(&handshake("SCRAM-SHA-256"), 1, 8),
    ];
    client.feed(&both.concat()).expect("both are taken");
    assert!(client.next_frame().is_none());
    let (ticket, _) = client.command();
    client
        .reply(ticket, GroupReply::Heartbeat(Ok(())).into())
        .expect("answered");
    client.response::<HeartbeatRequest>(7, 4);
    assert_eq!(client.response::<SaslHandshakeRequest>(8, 1).error_code, 0);
}

#[test]
fn a_renewal_cannot_change_the_user_or_the_mechanism() {
    for (mechanism, said) in [("SCRAM-SHA-256", &b"bert"[..]), ("SCRAM-SHA-512", b"hello")] {
        let mut client = conversation();
        log_in(&mut client);
        client.local(&handshake(mechanism), 1);
        let ended = client.feed(&frame(&token(said), 2, 9)).and_then(|()| {
            let (ticket, command) = client.command();
            client.reply(ticket, judge(command))
        });
        assert_eq!(ended, Err(closed(CHANGED)));
        assert_eq!(
            client.response::<SaslAuthenticateRequest>(9, 2).error_code,
            58
        );
    }
}

#[test]
fn renewals_are_a_second_apart() {
    let mut client = conversation();
    log_in(&mut client);
    log_in(&mut client);
    client.local(&handshake("SCRAM-SHA-256"), 1);
    client.request(&token(b"hello"), 2);
    assert!(client.commands().is_empty());
    client.advance(1_000);
    assert_eq!(client.session_timeout(), Some(client.now.instant));
    client.timeout().expect("its turn");
    client.command();
}

#[test]
fn a_request_that_was_parked_in_advance_does_not_outlive_the_login() {
    let mut client = conversation();
    log_in(&mut client);
    client.advance(120_001);
    let late = api::PartitionReply::TransactionEnded(Ok(()));
    client.reply(Ticket(0), late.into()).expect_err("over");
}

/// Nisshi took a chosen mechanism for a login. NATS (CVE-2026-29785, CVE-2026-27571) decompressed before one.
#[test]
fn no_body_is_parsed_or_decompressed_at_any_step_before_the_login() {
    let open = [
        ApiKey::ApiVersions,
        ApiKey::SaslHandshake,
        ApiKey::SaslAuthenticate,
    ];
    for api in crate::versions::TABLE
        .iter()
        .filter(|api| !open.contains(&api.key))
    {
        for steps in 0..3 {
            let mut client = conversation();
            if steps > 0 {
                client.local(&handshake("SCRAM-SHA-256"), 1);
            }
            if steps > 1 {
                client.round(&token(b"hello"), 2, judge);
            }
            let ended = client
                .feed(&crafted(api.key, api.max, &[0, 0xff, 0xff]))
                .expect_err(api.name);
            assert!(ended.to_string().contains("does not log in"), "{ended}");
            assert!(client.commands().is_empty() && client.next_frame().is_none());
        }
    }
}

/// A frame with `rest` behind its empty client id.
fn crafted(key: ApiKey, version: i16, rest: &[u8]) -> Vec<u8> {
    let length = i32::try_from(10 + rest.len()).expect("short").to_be_bytes();
    [
        &length[..],
        &key.to_wire().to_be_bytes(),
        &version.to_be_bytes(),
        &[0; 6],
        rest,
    ]
    .concat()
}

#[test]
fn the_frame_limit_does_not_start_only_after_the_login() {
    let produce = [0, 1, 0, 0, 0, 0, 0, 9];
    let mut client = conversation();
    assert!(client.session.frame_bytes(&produce).is_err());
    log_in(&mut client);
    assert_eq!(client.session.frame_bytes(&produce), Ok(Some(65_540)));

    let (mut client, half) = (
        conversation(),
        crafted(ApiKey::ApiVersions, 0, &vec![0; 33_000]),
    );
    client.feed(&half).expect("it fits");
    client
        .feed(&half)
        .expect_err("the limit is for all frames together");
}

/// Kafka's CVE-2022-34917.
#[test]
fn counts_and_tagged_fields_of_a_stranger_reserve_no_memory() {
    const HUGE: [u8; 5] = [0xff, 0xff, 0xff, 0xff, 0x07];
    let cases: [(ApiKey, i16, &[u8]); 7] = [
        (ApiKey::ApiVersions, 3, &[]),              // tags of the header
        (ApiKey::ApiVersions, 3, &[0]),             // a string
        (ApiKey::ApiVersions, 3, &[0, 1, 1]),       // tags of the body
        (ApiKey::ApiVersions, 3, &[0, 1, 1, 1, 9]), // the size of a tag
        (ApiKey::SaslAuthenticate, 2, &[0]),        // bytes
        (ApiKey::SaslAuthenticate, 2, &[0, 1]),     // tags of the body
        (ApiKey::Metadata, 12, &[0]),               // an array
    ];
    for (key, version, before) in cases {
        let (mut client, request) = (
            conversation(),
            crafted(key, version, &[before, &HUGE].concat()),
        );
        let used =
            allocation_counter::measure(|| drop(client.feed(&request).expect_err("malformed")));
        assert!(used.bytes_total < 16_384, "{key:?} {before:?}: {used:?}");
    }
}

/// Kafka's CVE-2026-33558.
#[test]
fn a_command_does_not_print_its_password() {
    let mut client = conversation();
    client.local(&handshake("SCRAM-SHA-256"), 1);
    let mut received = BytesMut::from(&frame(&token(b"canary"), 2, 1)[..]);
    client.feed_buffer(&mut received).expect("a token");
    assert!(format!("{:?}", client.command()).contains("Secret(..)"));
}

#[test]
fn the_quotas_of_a_user_hold_for_who_logged_in() {
    let till = Fixed::new();
    let mut client = conversation_in(ConnectionContext {
        till: Some(till.clone()),
        ..context()
    });
    client.local(&kafka_wire::ApiVersionsRequest::default(), 0);
    log_in(&mut client);
    client.request(&heartbeat(), 4);
    assert_eq!(till.payers(), ["ANONYMOUS tester", "anna tester"]);
}

#[test]
fn old_clients_send_their_tokens_without_a_request() {
    let mut client = conversation();
    assert_eq!(client.local(&handshake("SCRAM-SHA-512"), 0).error_code, 0);
    for (said, answer) in [(&b"hello"[..], &b"challenge"[..]), (b"proof", b"welcome")] {
        let mut raw = BytesMut::new();
        raw.put_i32(i32::try_from(said.len()).expect("short"));
        raw.put_slice(said);
        // In two pieces, as from a slow network.
        let mut received = BytesMut::from(&raw[..6]);
        client
            .feed_buffer(&mut received)
            .expect("it waits for the rest");
        assert!(client.commands().is_empty());
        received.extend_from_slice(&raw[6..]);
        client.feed_buffer(&mut received).expect("a token");
        let (ticket, command) = client.command();
        client.reply(ticket, judge(command)).expect("judged");
        assert_eq!(client.next_frame().expect("an answer"), answer);
    }
    beat(&mut client);
    // KAFKA-9241: the logins of such clients never ended.
    client.advance(60_000);
    assert_expired(&mut client);
}

#[test]
fn versions_are_told_to_everybody_and_nothing_else() {
    let mut client = conversation();
    let versions = client.local(&kafka_wire::ApiVersionsRequest::default(), 0);
    assert_eq!(versions.error_code, 0);
    let metadata = frame(&MetadataRequest::default(), 9, 1);
    let refused = client.feed(&metadata).expect_err("nobody is known");
    assert!(refused.to_string().contains("does not log in"), "{refused}");
    assert!(client.commands().is_empty());
}

#[test]
fn a_wrong_password_is_answered_and_ends_the_connection() {
    let mut client = conversation();
    client.local(&handshake("SCRAM-SHA-256"), 1);
    let correlation = client.request(&token(b"guess"), 2);
    let (ticket, command) = client.command();
    client.reply(ticket, judge(command)).expect("judged");
    assert!(client.next_frame().is_none(), "whoever guesses waits");
    client.advance(100);
    client.timeout().expect_err("the connection ends");
    let refused = client.response::<SaslAuthenticateRequest>(correlation, 2);
    assert_eq!(refused.error_code, Code::SaslAuthenticationFailed.to_wire());
    assert_eq!(refused.error_message, Some(text(REFUSED)));
}

#[test]
fn a_mechanism_that_the_listener_has_not_is_answered_with_those_it_has() {
    for wanted in ["PLAIN", "GSSAPI"] {
        let mut client = conversation();
        let (correlation, request) = client.frame(&handshake(wanted), 1);
        client.feed(&request).expect_err("the connection ends");
        let refused = client.response::<SaslHandshakeRequest>(correlation, 1);
        assert_eq!(refused.error_code, Code::UnsupportedSaslMechanism.to_wire());
        assert_eq!(
            refused.mechanisms,
            ["SCRAM-SHA-256", "SCRAM-SHA-512"].map(text)
        );
    }
}

#[test]
fn a_token_without_a_handshake_ends_the_connection() {
    let mut client = conversation();
    let (_, request) = client.frame(&token(b"hello"), 2);
    client.feed(&request).expect_err("out of order");
    assert!(client.commands().is_empty());
}

#[test]
fn requests_behind_a_token_wait_for_its_judgement() {
    let mut client = conversation();
    client.local(&handshake("SCRAM-SHA-256"), 1);
    client.round(&token(b"hello"), 2, judge);
    let mut received = BytesMut::from(&frame(&token(b"proof"), 2, 1)[..]);
    received.extend_from_slice(&frame(&heartbeat(), 4, 2));
    client.feed_buffer(&mut received).expect("a token");
    let (ticket, command) = client.command();
    assert!(client.session.is_full(), "nothing is read meanwhile");
    client.reply(ticket, judge(command)).expect("welcome");
    assert!(!client.session.is_full());
    client.feed_buffer(&mut received).expect("the rest");
    assert!(matches!(client.command().1, Command::Group(_)));
}

#[test]
fn a_check_that_takes_long_is_done_elsewhere() {
    let mut client = conversation();
    client.local(&handshake("SCRAM-SHA-256"), 1);
    let correlation = client.request(&token(b"hello"), 2);
    let (ticket, _) = client.command();
    let work = LoginStep::Work(Job::new(|| "anna"));
    client
        .reply(ticket, LoginReply::Step(work).into())
        .expect("there is work");
    assert!(client.next_frame().is_none());
    let job = client.session.poll_job().expect("work");
    let (now, mut out) = (client.now, CommandSink::default());
    client
        .session
        .handle_outcome(now, job.run(), &mut out)
        .expect("done");
    let (ticket, command) = out.pop().expect("the result goes to the broker");
    client
        .session
        .handle_reply(now, ticket, judge(command), &mut out)
        .expect("welcome");
    assert_eq!(&*out.take_principal().expect("introduced").user, "anna");
    let welcome = client.response::<SaslAuthenticateRequest>(correlation, 2);
    assert_eq!(welcome.error_code, 0);
}

#[test]
fn whoever_takes_too_long_or_says_too_much_is_let_go() {
    let mut slow = conversation();
    slow.advance(9_999);
    slow.timeout().expect("there is time");
    slow.advance(1);
    assert_eq!(slow.session_timeout(), Some(slow.now.instant));
    slow.timeout().expect_err("ten seconds");

    let mut chatty = conversation();
    for _ in 0..REQUESTS_MAX {
        chatty.local(&kafka_wire::ApiVersionsRequest::default(), 0);
    }
    let (_, more) = chatty.frame(&kafka_wire::ApiVersionsRequest::default(), 0);
    chatty.feed(&more).expect_err("too many");

    let mut long = conversation();
    long.local(&handshake("SCRAM-SHA-256"), 0);
    long.feed(&i32::MAX.to_be_bytes()).expect_err("too long");
}
