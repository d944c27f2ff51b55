//! The rulers answer every request, and the durable ones have written before.

use std::io::{Read, Write};
use std::net::{TcpListener, TcpStream};
use std::thread;
use std::time::Duration;

use super::device::{Plan, measure};
use super::direct::{Aligned, BLOCK, round_up};
use super::ring::Operation;
use super::server::{Kind, Prepared};
use crate::bench::{Target, bench};
use crate::load::Load;

/// Where direct I/O works: temporary file systems in memory may not offer it.
fn directory() -> tempfile::TempDir {
    tempfile::tempdir_in(env!("CARGO_MANIFEST_DIR")).unwrap()
}

fn target(kind: Kind, directory: &std::path::Path) -> Target {
    serve(Prepared::new(kind, directory).unwrap())
}

fn serve(prepared: Prepared) -> Target {
    let listener = TcpListener::bind("127.0.0.1:0").unwrap();
    let address = listener.local_addr().unwrap().to_string();
    thread::Builder::new()
        .spawn(move || prepared.serve(&listener))
        .unwrap();
    Target {
        name: "ruler".to_owned(),
        address,
        pid: None,
        directory: None,
        dial: None,
    }
}

#[test]
fn every_ruler_answers_every_request_of_many_connections() {
    for kind in [Kind::Echo, Kind::Durable, Kind::Grouped] {
        let directory = directory();
        let target = target(kind, directory.path());
        let load = Load {
            ruler: true,
            connections: 3,
            depth: 4,
            warmup_ms: 0,
            duration_ms: 300,
            ..Load::default()
        };
        let report = bench(&load, &target).unwrap();
        assert!(report.requests_per_s > 0.0, "{kind:?}");
        assert_eq!((report.unsent, report.unanswered), (0, 0), "{kind:?}");
        assert!(report.refused.is_empty());
    }
}

#[test]
fn a_forwarding_ruler_answers_only_what_every_follower_has_answered() {
    let directory = directory();
    let second = TcpListener::bind("127.0.0.1:0").unwrap();
    let followers = vec![
        target(Kind::Echo, directory.path())
            .address
            .parse()
            .unwrap(),
        second.local_addr().unwrap(),
    ];
    let leader = Prepared::new(Kind::Echo, directory.path())
        .unwrap()
        .forwarding_to(followers)
        .unwrap();
    let mut client = TcpStream::connect(serve(leader).address).unwrap();
    let (mut second, _) = second.accept().unwrap();
    let (request, mut answer) = (*b"\0\0\0\x08\0\0\0\x08\0\0\0\x07", Vec::new());
    crate::wire::produce::put_acknowledgement(&mut answer, 7, 0);
    for reply in [&answer[..], b""] {
        let mut forwarded = [0; 12];
        client.write_all(&request).unwrap();
        second.read_exact(&mut forwarded).unwrap();
        assert_eq!(forwarded, request);
        second.write_all(reply).unwrap();
    }
    drop(second);
    client.shutdown(std::net::Shutdown::Write).unwrap();
    let mut answers = Vec::new();
    client.read_to_end(&mut answers).unwrap();
    assert_eq!(answers, answer);
}

#[test]
fn the_stream_of_the_echo_is_made_of_valid_batches() {
    let directory = directory();
    let target = target(Kind::Echo, directory.path());
    let load = Load {
        ruler: true,
        connections: 0,
        consumers: 1,
        catch_up: true,
        verify: true,
        duration_ms: 200,
        ..Load::default()
    };
    let report = bench(&load, &target).unwrap();
    assert!(report.fetched_mb_per_s > 0.0);
}

#[test]
fn the_device_is_measured_in_every_way() {
    let directory = directory();
    for operation in [Operation::Write, Operation::DurableWrite, Operation::Read] {
        let plan = Plan {
            block: 5_000,
            depth: 2,
            operation,
            file_bytes: 1 << 20,
            duration: Duration::from_millis(50),
        };
        let report = measure(directory.path(), &plan).unwrap();
        let rate = report.figure("operations-per-s").unwrap();
        let bytes = report.figure("mb-per-s").unwrap() * 1e6;
        assert!(rate > 0.0, "{operation:?}");
        assert!(
            (bytes / rate - 8_192.0).abs() < 1.0,
            "5000 bytes take two blocks"
        );
    }
    let left = std::fs::read_dir(directory.path()).unwrap().count();
    assert_eq!(left, 0, "rulers remove their files");
}

#[test]
fn memory_for_direct_io_is_aligned_and_whole() {
    for len in [0, 1, BLOCK, BLOCK + 1, 1 << 20] {
        let memory = Aligned::new(len);
        assert_eq!(memory.bytes().as_ptr().addr() % BLOCK, 0);
        assert_eq!(memory.bytes().len(), round_up(len));
        assert!(memory.bytes().len() >= len.max(BLOCK));
    }
}
