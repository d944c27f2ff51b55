//! The sticky task assignor.
//!
//! Owns: which member is going to run which task.
//! Never: gives a process two replicas of a task, or a stateless task a standby.
//! Invariants: members differ by at most one active task, and by at most one stateful active task. Within that, a task
//! stays where it is, or else goes to a process that has its state.
//! Source: KIP-1071 (sticky assignor), ADR-0027.

#[cfg(test)]
mod tests;

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};

use api::group::streams::{Role, Task, TaskOffsets, Tasks};

/// Passes that move standbys to members with less load. Each improves the balance; two or three reach it.
const LEVELLING_PASSES_MAX: usize = 8;
/// The fixed-point scale for comparing tasks per thread.
const SHARE_PARTS: usize = 1_024;

/// A member as the assignor sees it.
#[derive(Clone, Copy, Debug)]
pub(super) struct Candidate<'a> {
    /// Its process.
    pub process: &'a str,
    /// Its last target.
    pub target: &'a Tasks,
    /// The state that it found on its disk.
    pub offsets: &'a TaskOffsets,
}

/// The tasks to assign, each list in order.
#[derive(Debug, Default)]
pub(super) struct Demand {
    /// Tasks with a changelog.
    pub stateful: Vec<Task>,
    /// The other tasks.
    pub stateless: Vec<Task>,
    /// Standbys of each stateful task.
    pub standbys: usize,
}

/// Why a member should get a task, best reason first.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum Claim {
    Ran(Role),
    HasState(Reverse<i64>),
}

/// One task during an assignment. Members are indexes of candidates.
struct Slot<'a> {
    task: &'a Task,
    claims: Vec<(Claim, usize)>,
    /// The active member, then the standbys.
    members: Vec<usize>,
}

#[derive(Default)]
struct Process {
    /// (tasks, member), the member with the fewest first.
    threads: BTreeSet<(usize, usize)>,
    tasks: usize,
}

impl Process {
    /// Orders processes by their idlest thread, then by tasks per thread. The last field is that thread.
    fn rank(&self) -> (usize, usize, usize) {
        let (load, member) = self.threads.first().copied().unwrap_or_default();
        (load, self.tasks * SHARE_PARTS / self.threads.len(), member)
    }
}

/// How many tasks members and processes have so far.
struct Loads {
    tasks: Vec<usize>,
    process_of: Vec<usize>,
    processes: Vec<Process>,
    ranks: BTreeSet<(usize, usize, usize)>,
}

/// Every member gets `even` active tasks. The remainder is shared among the processes by their size.
struct Quota {
    even: usize,
    extras: usize,
    extras_by_process: Vec<usize>,
}

/// The new target of each candidate.
pub(super) fn assign(demand: &Demand, candidates: &[Candidate<'_>]) -> Vec<Tasks> {
    let mut targets = vec![Tasks::new(); candidates.len()];
    if candidates.is_empty() {
        return targets;
    }
    let mut loads = Loads::new(candidates);
    let mut stateful = slots(&demand.stateful, candidates);
    let mut stateless = slots(&demand.stateless, candidates);
    place_actives(&mut stateful, &mut loads);
    place_actives(&mut stateless, &mut loads);
    let replicas = (1 + demand.standbys).min(loads.processes.len());
    place_standbys(&mut stateful, &mut loads, replicas);
    for _ in 0..LEVELLING_PASSES_MAX {
        if !level_standbys(&mut stateful, &mut loads) {
            break;
        }
    }
    debug_assert_eq!(
        loads.tasks.iter().sum::<usize>(),
        stateful.len() * replicas + stateless.len(),
        "loads mirror the replicas"
    );
    for slot in stateful.iter().chain(&stateless) {
        assert!(!slot.members.is_empty(), "the quotas cover every task");
        let roles = std::iter::once(Role::Active).chain(std::iter::repeat(Role::Standby));
        for (member, role) in slot.members.iter().zip(roles) {
            targets[*member].insert((slot.task.clone(), role));
        }
    }
    targets
}

fn slots<'a>(tasks: &'a [Task], candidates: &[Candidate<'_>]) -> Vec<Slot<'a>> {
    debug_assert!(tasks.is_sorted(), "tasks are searched by bisection");
    let slots = tasks.iter().map(|task| Slot {
        task,
        claims: Vec::new(),
        members: Vec::new(),
    });
    let mut slots: Vec<_> = slots.collect();
    for (member, candidate) in candidates.iter().enumerate() {
        let ran = candidate.target.iter();
        let ran = ran.map(|(task, role)| (task, Claim::Ran(*role)));
        let stored = candidate.offsets.iter();
        let stored = stored.map(|(task, offset)| (task, Claim::HasState(Reverse(*offset))));
        for (task, claim) in ran.chain(stored) {
            if let Ok(at) = tasks.binary_search(task) {
                slots[at].claims.push((claim, member));
            }
        }
    }
    for slot in &mut slots {
        slot.claims.sort_unstable();
    }
    slots
}

fn place_actives(slots: &mut [Slot<'_>], loads: &mut Loads) {
    let mut quota = Quota::new(loads, slots.len());
    // A member that must give up tasks keeps some of every subtopology, because subtopologies differ in cost.
    slots.sort_by_key(|slot| slot.task.partition);
    quota.place(slots, loads, |slot, loads, quota| {
        let (claim, member) = *slot.claims.first()?;
        (claim == Claim::Ran(Role::Active) && quota.has_room(loads, member)).then_some(member)
    });
    quota.place(slots, loads, |slot, loads, quota| {
        let claimants = slot.claims.iter().map(|(_, member)| *member);
        let mut near = claimants.flat_map(|member| [member, loads.idlest_beside(member)]);
        near.find(|member| quota.has_room(loads, *member))
    });
    slots.sort_by_key(|slot| slot.task);
    quota.place(slots, loads, |_, loads, quota| {
        loads.idlest().find(|member| quota.has_room(loads, *member))
    });
    debug_assert_eq!(quota.extras, 0, "the remainder is shared out");
    debug_assert!(
        loads
            .tasks
            .iter()
            .all(|tasks| (quota.even..=quota.even + 1).contains(tasks)),
        "members differ by at most one active task"
    );
}

fn place_standbys(slots: &mut [Slot<'_>], loads: &mut Loads, replicas: usize) {
    for slot in slots.iter_mut() {
        debug_assert_eq!(slot.members.len(), 1, "the active member comes first");
        for (_, member) in &slot.claims {
            if slot.members.len() < replicas && loads.is_apart(*member, &slot.members) {
                slot.members.push(*member);
                loads.change(*member, 1);
            }
        }
    }
    for slot in slots {
        while slot.members.len() < replicas
            && let Some(member) = loads.idlest_apart(&slot.members)
        {
            slot.members.push(member);
            loads.change(member, 1);
        }
        debug_assert_eq!(
            slot.members.len(),
            replicas,
            "there is a process for every replica"
        );
    }
}

/// Moves standbys to members that have at least two tasks fewer; whether any moved.
fn level_standbys(slots: &mut [Slot<'_>], loads: &mut Loads) -> bool {
    let mut has_moved = false;
    for slot in slots {
        for at in 1..slot.members.len() {
            let from = slot.members[at];
            // A move within the process copies no state.
            let beside = std::iter::once(loads.idlest_beside(from));
            let mut others = beside.chain(loads.idlest_apart(&slot.members));
            if let Some(to) = others.find(|to| loads.tasks[*to] + 1 < loads.tasks[from]) {
                debug_assert!(
                    !slot.members.contains(&to),
                    "a member has one replica of a task"
                );
                slot.members[at] = to;
                loads.change(from, -1);
                loads.change(to, 1);
                has_moved = true;
            }
        }
    }
    has_moved
}

impl Loads {
    fn new(candidates: &[Candidate<'_>]) -> Self {
        let mut numbers = BTreeMap::new();
        let mut processes = Vec::new();
        let mut process_of = Vec::with_capacity(candidates.len());
        for (member, candidate) in candidates.iter().enumerate() {
            let process = *numbers.entry(candidate.process).or_insert_with(|| {
                processes.push(Process::default());
                processes.len() - 1
            });
            processes[process].threads.insert((0, member));
            process_of.push(process);
        }
        Self {
            tasks: vec![0; candidates.len()],
            ranks: processes.iter().map(Process::rank).collect(),
            process_of,
            processes,
        }
    }

    fn change(&mut self, member: usize, by: isize) {
        let process = &mut self.processes[self.process_of[member]];
        let tasks = &mut self.tasks[member];
        debug_assert!(
            process.threads.contains(&(*tasks, member)),
            "a process mirrors the loads of its threads"
        );
        debug_assert!(
            tasks.checked_add_signed(by).is_some(),
            "a member gives up only what it has"
        );
        self.ranks.remove(&process.rank());
        process.threads.remove(&(*tasks, member));
        *tasks = tasks.saturating_add_signed(by);
        process.tasks = process.tasks.saturating_add_signed(by);
        process.threads.insert((*tasks, member));
        self.ranks.insert(process.rank());
        debug_assert_eq!(
            self.ranks.len(),
            self.processes.len(),
            "every process has one rank"
        );
    }

    /// The idlest thread of every process, the best first.
    fn idlest(&self) -> impl Iterator<Item = usize> {
        self.ranks.iter().map(|(_, _, member)| *member)
    }

    /// The idlest thread of a member's process.
    fn idlest_beside(&self, member: usize) -> usize {
        self.processes[self.process_of[member]].rank().2
    }

    /// The idlest thread outside the processes of some members.
    fn idlest_apart(&self, others: &[usize]) -> Option<usize> {
        self.idlest().find(|member| self.is_apart(*member, others))
    }

    fn is_apart(&self, member: usize, others: &[usize]) -> bool {
        let own = self.process_of[member];
        others.iter().all(|other| self.process_of[*other] != own)
    }
}

impl Quota {
    /// For the tasks that are placed already and `more`.
    fn new(loads: &Loads, more: usize) -> Self {
        let members = loads.tasks.len();
        let total = loads.tasks.iter().sum::<usize>() + more;
        let extras = total % members;
        let share = |process: &Process| (extras * process.threads.len()).div_ceil(members);
        let mut quota = Self {
            even: total / members,
            extras,
            extras_by_process: loads.processes.iter().map(share).collect(),
        };
        for member in 0..members {
            quota.charge(loads, member);
        }
        debug_assert!(
            quota.extras_by_process.iter().sum::<usize>() >= quota.extras,
            "the processes have room for the remainder"
        );
        quota
    }

    /// Gives every task without a member the one that `choose` names.
    fn place(
        &mut self,
        slots: &mut [Slot<'_>],
        loads: &mut Loads,
        choose: impl Fn(&Slot<'_>, &Loads, &Self) -> Option<usize>,
    ) {
        for slot in slots.iter_mut().filter(|slot| slot.members.is_empty()) {
            if let Some(member) = choose(slot, loads, self) {
                debug_assert!(self.has_room(loads, member), "a choice respects the quota");
                slot.members.push(member);
                loads.change(member, 1);
                self.charge(loads, member);
            }
        }
    }

    fn has_room(&self, loads: &Loads, member: usize) -> bool {
        let has_extra = self.extras > 0 && self.extras_by_process[loads.process_of[member]] > 0;
        loads.tasks[member] < self.even + usize::from(has_extra)
    }

    fn charge(&mut self, loads: &Loads, member: usize) {
        if loads.tasks[member] > self.even {
            self.extras -= 1;
            self.extras_by_process[loads.process_of[member]] -= 1;
        }
    }
}
