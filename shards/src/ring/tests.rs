//! Tests of the ring: ownership, wake-ups, file I/O.

use std::fs::File;
use std::io::{Read, Write};
use std::net::{Shutdown, TcpListener, TcpStream};
use std::os::fd::OwnedFd;
use std::os::unix::net::UnixStream;
use std::rc::Rc;
use std::sync::Arc;
use std::time::Duration;

use bytes::{Bytes, BytesMut};
use model::ids::ConnectionId;
use model::time::Instant;
use storage::IoId;

use super::operation::{DurableWrite, PartialRead};
use super::{Completed, Driver, Message, Operation, Ring};
use crate::buffer::AlignedBuffer;
use crate::waker::Waker;

const PATIENCE: Duration = Duration::from_secs(10);

fn complete(ring: &mut Ring) -> Completed {
    let deadline = crossbeam_channel::after(6 * PATIENCE);
    loop {
        assert!(deadline.is_empty(), "no completion came");
        if let Some(completed) = ring.complete() {
            return completed;
        }
        ring.wait(Some(PATIENCE)).unwrap();
    }
}

fn event(waker: &Arc<Waker>) -> Operation {
    Operation::Event {
        waker: Arc::clone(waker),
        count: Box::default(),
    }
}

fn publish(ring: &Ring, waker: &Waker) {
    if let Some(descriptor) = ring.share_fd().unwrap() {
        waker.publish_ring(descriptor);
    }
}

fn wake(peer: &Arc<Waker>) -> Operation {
    let peer = Arc::clone(peer);
    Operation::Wake { peer }
}

fn an_event_wakes_the_ring(driver: Driver) {
    let waker = Arc::new(Waker::new().unwrap());
    let mut ring = Ring::new(driver).unwrap();
    ring.start(event(&waker)).unwrap();
    ring.submit().unwrap();
    assert!(ring.complete().is_none());
    waker.wake_by_event();
    assert!(matches!(complete(&mut ring), Completed::Event { .. }));
}

#[test]
fn only_a_sleeping_core_is_claimed_and_only_once() {
    let waker = Waker::new().unwrap();
    assert!(!waker.claim_wakeup());
    waker.begin_sleep();
    assert!(waker.claim_wakeup());
    assert!(!waker.claim_wakeup());
    waker.begin_sleep();
    waker.end_sleep();
    assert!(!waker.claim_wakeup());
}

fn a_ring_wakes_another_ring(driver: Driver) {
    let waker = Arc::new(Waker::new().unwrap());
    let mut sender = Ring::new(driver).unwrap();
    sender.start(wake(&waker)).unwrap();
    assert!(matches!(complete(&mut sender), Completed::Woken));
    let mut count = [0; 8];
    rustix::io::read(&*waker, &mut count).unwrap();
    assert_eq!(
        u64::from_ne_bytes(count),
        1,
        "a peer without a ring has its event"
    );
    let mut receiver = Ring::new(driver).unwrap();
    publish(&receiver, &waker);
    receiver.start(event(&waker)).unwrap();
    sender.start(wake(&waker)).unwrap();
    assert!(matches!(complete(&mut sender), Completed::Woken));
    assert!(matches!(
        (driver, complete(&mut receiver)),
        (Driver::IoUring, Completed::Woken) | (Driver::Epoll, Completed::Event { .. })
    ));
}

fn waking_a_ring_that_is_gone_fails_without_harm(driver: Driver) {
    let waker = Arc::new(Waker::new().unwrap());
    let gone = std::thread::scope(|scope| {
        let thread = std::thread::Builder::new().spawn_scoped(scope, || {
            let ring = Ring::new(driver).unwrap();
            publish(&ring, &waker);
        });
        thread.unwrap().join().is_ok()
    });
    assert!(gone);
    let mut sender = Ring::new(driver).unwrap();
    sender.start(wake(&waker)).unwrap();
    let completed = complete(&mut sender);
    assert!(matches!(
        completed,
        Completed::Woken | Completed::WakeFailed { .. }
    ));
}

fn dropping_the_ring_gives_back_what_operations_own(driver: Driver) {
    let waker = Arc::new(Waker::new().unwrap());
    let mut ring = Ring::new(driver).unwrap();
    // io_uring gets more than its submission queue holds. Epoll takes one reader per descriptor.
    let count = if driver == Driver::IoUring { 600 } else { 1 };
    for _ in 0..count {
        ring.start(event(&waker)).unwrap();
    }
    ring.submit().unwrap();
    assert_eq!(Arc::strong_count(&waker), count + 1);
    drop(ring);
    assert_eq!(Arc::strong_count(&waker), 1);
}

fn what_is_written_is_read_back(driver: Driver) {
    let directory = tempfile::tempdir().unwrap();
    let path = directory.path().join("file");
    let file = File::options()
        .create_new(true)
        .read(true)
        .write(true)
        .open(path);
    let file = Arc::new(file.unwrap());
    let mut ring = Ring::new(driver).unwrap();
    let mut buffer = AlignedBuffer::zeroed(8192);
    buffer.bytes_mut().fill(9);
    ring.start(Operation::Write(DurableWrite {
        id: IoId(1),
        file: Arc::clone(&file),
        buffer,
        len: 8192,
        position: 4096,
        started: Instant::ZERO,
    }))
    .unwrap();
    let written = complete(&mut ring);
    assert!(matches!(
        written,
        Completed::Written {
            id: IoId(1),
            result: Ok(8192),
            ..
        }
    ));
    ring.start(Operation::Read(PartialRead {
        id: IoId(2),
        file,
        buffer: AlignedBuffer::zeroed(16384),
        filled: 4096,
        len: 16384,
        position: 0,
        started: Instant::ZERO,
    }))
    .unwrap();
    let Completed::Read { read, result } = complete(&mut ring) else {
        panic!("not a read")
    };
    assert_eq!(result, Ok(8192));
    assert!(read.buffer.bytes()[..4096].iter().all(|byte| *byte == 0));
    assert!(
        read.buffer.bytes()[4096..12288]
            .iter()
            .all(|byte| *byte == 9)
    );
}

fn more_operations_than_entries_are_all_carried_out(driver: Driver) {
    let waker = Arc::new(Waker::new().unwrap());
    let mut ring = Ring::new(driver).unwrap();
    let count = 3 * super::uring::SUBMISSIONS;
    for _ in 0..count {
        waker.wake_by_event();
        ring.start(event(&waker)).unwrap();
        assert!(matches!(complete(&mut ring), Completed::Event { .. }));
    }
    if let Ring::IoUring(ring) = &ring {
        assert_eq!(
            ring.slot_count(),
            1,
            "a slot is reused after its completion"
        );
    }
}

fn socket_pair() -> (Rc<TcpStream>, UnixStream) {
    let (server, client) = UnixStream::pair().unwrap();
    (Rc::new(TcpStream::from(OwnedFd::from(server))), client)
}

fn receive(socket: &Rc<TcpStream>) -> Operation {
    Operation::Receive {
        connection: ConnectionId::new(1),
        socket: Rc::clone(socket),
        buffer: BytesMut::with_capacity(4),
    }
}

fn received(ring: &mut Ring) -> BytesMut {
    match complete(ring) {
        Completed::Received {
            buffer,
            result: Ok(_),
            ..
        } => buffer,
        other => panic!("{other:?}"),
    }
}

/// Starts a receive and a send that both must wait. Returns the bytes that fill the socket.
fn block_both_ways(ring: &mut Ring, socket: &Rc<TcpStream>) -> usize {
    let fill = || rustix::net::send(socket, &[0; 4096], rustix::net::SendFlags::DONTWAIT).ok();
    let filled = std::iter::from_fn(fill).sum();
    let mut message = Message::new();
    message.sink.push(Bytes::from_static(b"answer"));
    ring.start(receive(socket)).unwrap();
    ring.start(Operation::Send {
        connection: ConnectionId::new(1),
        socket: Rc::clone(socket),
        message,
    })
    .unwrap();
    ring.submit().unwrap();
    assert!(ring.complete().is_none());
    filled
}

fn write_block(file: &Arc<File>, block: u64) -> Operation {
    Operation::Write(DurableWrite {
        id: IoId(block),
        file: Arc::clone(file),
        buffer: AlignedBuffer::zeroed(4096),
        len: 4096,
        position: block * 4096,
        started: Instant::ZERO,
    })
}

fn a_blocked_send_outlasts_a_receive_on_its_socket(driver: Driver) {
    let mut ring = Ring::new(driver).unwrap();
    let (socket, mut client) = socket_pair();
    let filled = block_both_ways(&mut ring, &socket);
    client.write_all(b"ask").unwrap();
    assert_eq!(received(&mut ring), "ask");
    client.read_exact(&mut vec![0; filled]).unwrap();
    assert!(matches!(
        complete(&mut ring),
        Completed::Sent { result: Ok(6), .. }
    ));
}

fn a_shutdown_ends_both_operations_and_releases_the_socket(driver: Driver) {
    let mut ring = Ring::new(driver).unwrap();
    let (socket, _client) = socket_pair();
    block_both_ways(&mut ring, &socket);
    socket.shutdown(Shutdown::Both).unwrap();
    for _ in 0..2 {
        assert!(matches!(
            complete(&mut ring),
            Completed::Received { result: Ok(0), .. } | Completed::Sent { result: Err(_), .. }
        ));
    }
    assert_eq!(Rc::strong_count(&socket), 1);
}

fn bytes_and_an_end_that_arrive_together_are_all_seen(driver: Driver) {
    let mut ring = Ring::new(driver).unwrap();
    // Later sockets usually get the descriptor number of the first.
    for _ in 0..3 {
        let (socket, mut client) = socket_pair();
        client.write_all(b"request").unwrap();
        drop(client);
        for expected in ["requ", "est", ""] {
            ring.start(receive(&socket)).unwrap();
            assert_eq!(received(&mut ring), expected);
        }
    }
}

fn a_cancelled_accept_completes_and_releases_its_listener(driver: Driver) {
    let mut ring = Ring::new(driver).unwrap();
    let listener = Rc::new(TcpListener::bind("127.0.0.1:0").unwrap());
    ring.start(Operation::Accept {
        listener: Rc::clone(&listener),
        door: 3,
    })
    .unwrap();
    ring.wait(Some(Duration::from_micros(100))).unwrap();
    ring.cancel_accepts().unwrap();
    assert!(matches!(
        complete(&mut ring),
        Completed::Accepted {
            door: 3,
            result: Err(libc::ECANCELED)
        }
    ));
    assert_eq!(Rc::strong_count(&listener), 1);
}

fn a_failed_write_reports_its_errno(driver: Driver) {
    let mut ring = Ring::new(driver).unwrap();
    let file = tempfile::NamedTempFile::new().unwrap();
    let read_only = Arc::new(File::open(&file).unwrap());
    ring.start(write_block(&read_only, 0)).unwrap();
    assert!(matches!(
        complete(&mut ring),
        Completed::Written {
            result: Err(libc::EBADF),
            ..
        }
    ));
}

fn writes_complete_while_more_reads_hang_than_there_are_threads(driver: Driver) {
    let mut ring = Ring::new(driver).unwrap();
    let (pipe, silent) = rustix::pipe::pipe().unwrap();
    let pipe = Arc::new(File::from(pipe));
    let file = Arc::new(tempfile::tempfile().unwrap());
    for number in 0..64 {
        ring.start(Operation::Read(PartialRead {
            id: IoId(number),
            file: Arc::clone(&pipe),
            buffer: AlignedBuffer::zeroed(4096),
            filled: 0,
            len: 4096,
            position: 0,
            started: Instant::ZERO,
        }))
        .unwrap();
        ring.start(write_block(&file, number)).unwrap();
    }
    for _ in 0..64 {
        assert!(matches!(
            complete(&mut ring),
            Completed::Written {
                result: Ok(4096),
                ..
            }
        ));
    }
    drop(silent);
    drop(ring);
    assert_eq!(Arc::strong_count(&pipe), 1, "the drop waits for the reads");
}

on_both_drivers!(
    an_event_wakes_the_ring,
    a_ring_wakes_another_ring,
    waking_a_ring_that_is_gone_fails_without_harm,
    dropping_the_ring_gives_back_what_operations_own,
    what_is_written_is_read_back,
    more_operations_than_entries_are_all_carried_out,
    a_blocked_send_outlasts_a_receive_on_its_socket,
    a_shutdown_ends_both_operations_and_releases_the_socket,
    bytes_and_an_end_that_arrive_together_are_all_seen,
    a_cancelled_accept_completes_and_releases_its_listener,
    a_failed_write_reports_its_errno,
    writes_complete_while_more_reads_hang_than_there_are_threads,
);
