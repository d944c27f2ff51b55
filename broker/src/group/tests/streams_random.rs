//! Stream threads that come, go and miss answers, on a log that stalls, fails and is read again.

use api::group::consumer::Wish;
use api::group::streams::{Role, Tasks};
use model::prng::Prng;

use super::streams::{joins, says};
use super::*;

/// The first letter is the process.
const NAMES: [&str; 6] = ["a1", "a2", "a3", "b1", "b2", "c1"];

#[derive(Debug, Default)]
struct Client {
    epoch: Option<Generation>,
    runs: Tasks,
    /// The tasks that the coordinator has heard of. Like Kafka Streams, a client repeats them only after a failure.
    reported: Option<Tasks>,
    ticket: Option<u64>,
}

impl Client {
    fn beat(&mut self, bench: &mut Bench, name: &str) {
        if self.ticket.is_some() {
            return;
        }
        let mut beat = self
            .epoch
            .map_or_else(|| joins(name), |epoch| says(name, Wish::Stay(epoch)));
        if self.reported.as_ref() != Some(&self.runs) {
            self.reported = Some(self.runs.clone());
            beat.owned.clone_from(&self.reported);
        }
        self.ticket = Some(bench.send(GroupCommand::StreamsBeat(Box::new(beat))));
    }

    fn listen(&mut self, bench: &mut Bench) {
        let Some(GroupReply::StreamsBeaten(answer)) =
            self.ticket.and_then(|ticket| bench.take(ticket))
        else {
            return;
        };
        self.ticket = None;
        match answer.map_err(|refused| refused.error) {
            Ok(answer) => {
                self.epoch = Some(answer.epoch);
                if let Some(tasks) = answer.tasks {
                    (self.runs, self.reported) = (tasks, None);
                }
            }
            Err(GroupError::NotAvailable) => self.disconnect(),
            // It missed two epochs in a row.
            Err(GroupError::FencedEpoch) => *self = Self::default(),
            Err(error) => panic!("{error}"),
        }
    }

    fn disconnect(&mut self) {
        (self.ticket, self.reported) = (None, None);
    }
}

/// The number of active tasks and of all replicas that run.
fn count_without_conflicts(clients: &[Client], seed: u64) -> (usize, usize) {
    let (mut active, mut open) = (BTreeSet::new(), BTreeSet::new());
    for (name, client) in NAMES.iter().zip(clients) {
        for (task, role) in &client.runs {
            let is_alone =
                open.insert((&name[..1], task)) && (*role == Role::Standby || active.insert(task));
            assert!(is_alone, "seed {seed}: {task:?} in {clients:?}");
        }
    }
    (active.len(), open.len())
}

#[test]
fn no_task_runs_twice_and_in_the_end_every_task_runs() {
    for seed in 0..150 {
        let mut prng = Prng::new(seed);
        let mut bench = Bench::new().for_streams("1");
        bench.add_topic("orders", 7);
        bench.add_topic("log", 7);
        bench.disk = Disk::Stalls;
        let mut clients = NAMES.map(|_| Client::default());
        for _ in 0..400 {
            let at = usize::try_from(prng.below(6)).unwrap();
            match prng.below(50) {
                0 => {
                    bench.restart();
                    clients.iter_mut().for_each(Client::disconnect);
                }
                1 | 2 if !bench.held.is_empty() => bench.reject_first(),
                3..=5 => {
                    clients[at] = Client::default();
                    bench.send(GroupCommand::StreamsBeat(Box::new(says(
                        NAMES[at],
                        Wish::Leave,
                    ))));
                }
                6..=8 => clients[at].disconnect(),
                9..=20 => bench.release(),
                _ => {
                    clients[at].listen(&mut bench);
                    clients[at].beat(&mut bench, NAMES[at]);
                }
            }
            count_without_conflicts(&clients, seed);
        }
        for at in (0..NAMES.len()).cycle().take(48) {
            clients[at].beat(&mut bench, NAMES[at]);
            bench.release();
            clients[at].listen(&mut bench);
        }
        assert_eq!(
            count_without_conflicts(&clients, seed),
            (7, 14),
            "seed {seed}"
        );
        assert_eq!(bench.state(), GroupState::Stable, "seed {seed}");
        assert_eq!(bench.held().0, bench.held().1);
    }
}
