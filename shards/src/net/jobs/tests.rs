//! Tests of job queues and their threads.

use super::*;
use crate::mailbox::mailbox;
use crate::waker::Waker;

const ID: ConnectionId = ConnectionId::new(1);

fn slot() -> (JobSlot, Queues) {
    let (threads, queues) = queues();
    let (home, _) = mailbox(Arc::new(Waker::new().unwrap()));
    (threads.for_core(home), queues)
}

#[test]
fn a_job_beyond_the_bound_is_given_back() {
    let (mut slot, queues) = slot();
    let mut ask = |now| slot.try_start(ID, Job::new(|| ()), now).is_ok();
    assert!((0..PROMPT_MAX + WAITING_MAX).all(|_| ask(Instant::ZERO)));
    assert!(!ask(Instant::ZERO));
    assert!(ask(Instant::ZERO.after(Duration::from_secs(1))));
    assert_eq!(queues.prompt.len(), PROMPT_MAX + 1);
}

#[test]
fn a_burst_is_done_although_the_idle_thread_never_runs() {
    let (mut slot, queues) = slot();
    let (done, results) = bounded(100);
    for done in vec![done; 100] {
        slot.try_start(ID, Job::new(move || done.send(())), Instant::ZERO)
            .unwrap();
    }
    let thread = Builder::new().spawn(move || queues.work(drop)).unwrap();
    assert_eq!(results.iter().count(), 100);
    drop(slot);
    thread.join().unwrap();
}
