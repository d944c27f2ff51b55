//! Tests with stalled, closed and full sinks.

use std::io::{self, Write};
use std::time::Duration;

use crossbeam_channel::{Receiver, Sender, unbounded};

use super::{LINE_BYTES, Lines, WAITING_BYTES_MAX};

const PATIENCE: Duration = Duration::from_secs(30);

/// A scripted sink. It accepts every write once its script has ended.
struct Sink {
    orders: Receiver<io::Result<usize>>,
    written: Sender<Vec<u8>>,
}

impl Write for Sink {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        let count = self.orders.recv().unwrap_or(Ok(bytes.len()))?;
        self.written.send(bytes[..count].to_vec()).unwrap();
        Ok(count)
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}

struct Rig {
    lines: Lines,
    orders: Sender<io::Result<usize>>,
    written: Receiver<Vec<u8>>,
}

fn rig() -> Rig {
    let (orders, ordered) = unbounded();
    let (sender, written) = unbounded();
    let sink = Sink {
        orders: ordered,
        written: sender,
    };
    let loss = |lines| format!("{lines} lost\n").into_bytes();
    let lines = Lines::start(sink, loss).unwrap();
    Rig {
        lines,
        orders,
        written,
    }
}

impl Rig {
    /// Unblocks the sink and returns everything that was written.
    fn text(self) -> String {
        drop(self.orders);
        assert!(self.lines.flush(PATIENCE));
        let written: Vec<Vec<u8>> = self.written.try_iter().collect();
        String::from_utf8(written.concat()).unwrap()
    }
}

#[test]
fn lines_are_written_in_order_and_whole_however_little_is_taken_at_a_time() {
    let rig = rig();
    rig.lines.push_line(b"first\n");
    rig.lines.push_line(b"second\n");
    rig.orders.send(Ok(2)).unwrap();
    let again = io::ErrorKind::Interrupted.into();
    rig.orders.send(Err(again)).unwrap();
    assert_eq!(rig.text(), "first\nsecond\n");
}

#[test]
fn a_reader_that_stands_still_makes_nobody_wait_and_is_told_what_it_missed() {
    let rig = rig();
    let line = vec![b'x'; 1 << 20];
    let fit = WAITING_BYTES_MAX / (line.len() + LINE_BYTES);
    for _ in 0..fit + 3 {
        rig.lines.push_line(&line);
    }
    assert!(!rig.lines.flush(Duration::ZERO), "nothing is read");
    let text = rig.text();
    assert_eq!(text.len(), fit * line.len() + "3 lost\n".len());
    assert!(text.ends_with("x3 lost\n"));
}

#[test]
fn lines_that_fail_are_lost_and_counted_once_there_is_something_that_takes_them() {
    let rig = rig();
    for _ in 0..2 {
        rig.orders
            .send(Err(io::ErrorKind::StorageFull.into()))
            .unwrap();
    }
    for line in ["one\n", "two\n", "three\n"] {
        rig.lines.push_line(line.as_bytes());
    }
    assert_eq!(rig.text(), "three\n2 lost\n");
}

#[test]
fn a_line_that_was_cut_off_is_ended_before_the_next() {
    let rig = rig();
    rig.orders.send(Ok(2)).unwrap();
    rig.orders
        .send(Err(io::ErrorKind::StorageFull.into()))
        .unwrap();
    rig.lines.push_line(b"half\n");
    rig.lines.push_line(b"whole\n");
    assert_eq!(rig.text(), "ha\nwhole\n1 lost\n");
}

#[test]
fn a_loss_that_cannot_be_said_is_said_later() {
    let rig = rig();
    let gone = || Err(io::ErrorKind::BrokenPipe.into());
    rig.orders.send(gone()).unwrap();
    rig.orders.send(gone()).unwrap();
    rig.lines.push_line(b"one\n");
    assert!(
        rig.lines.flush(PATIENCE),
        "the line failed, and so did the loss"
    );
    assert_eq!(rig.text(), "1 lost\n");
}
