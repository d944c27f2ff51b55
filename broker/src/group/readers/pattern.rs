//! Subscriptions by regular expression.
//!
//! Owns: matching of topic names, in bounded steps that never stall a core.
//! Never: exceeds [`WORK_PER_PIECE`] in one step; restarts an expression because others are added
//! or removed.
//! Invariants: a pattern matches a whole name; earlier matches stay until all names were compared
//! again.
//! Source: KIP-848 (SubscribedTopicRegex, RE2 syntax).

#[cfg(test)]
mod tests;

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::sync::Arc;
use std::time::Duration;

use api::access::Principal;
use api::error::GroupError;
use model::limits::TOPIC_NAME_BYTES_MAX;
use model::time::Instant;
use regex_lite::{Regex, RegexBuilder};

use super::subscriptions::Names;
use crate::coordinator::{Deadline, Topics, TopicsVersion};

/// Bytes of an expression.
const PATTERN_BYTES_MAX: usize = 4_096;
/// Bytes of the smallest program; `.*` takes as many.
const PROGRAM_BYTES_MIN: usize = 320;
/// Bytes of a program: one alternative of an expression, or some short ones.
const PROGRAM_BYTES_MAX: usize = PROGRAM_BYTES_MIN << 5;
/// Short alternatives are compared together, so that an expression has at most about twice as many programs.
const PROGRAMS: usize = 16;
/// Work per step, in program bytes times name bytes. The worst expressions take a third of a
/// nanosecond per unit.
const WORK_PER_PIECE: usize = 2_600_000;
/// The cost of compiling a byte of a program, in the same unit.
const COMPILE_WORK: usize = 48;
/// The cost of authorizing a name, in the same unit.
const JUDGE_WORK: usize = 4_000;
/// Names that are fetched together.
const NAMES_AT_ONCE: usize = 64;
/// Overhead of a string in a set, in bytes.
const TEXT_BYTES: usize = 64;
/// The pause between steps, which lets other work run.
pub(super) const PAUSE: Duration = Duration::from_millis(4);
/// The minimum interval between scans after topic changes. A new expression does not wait.
const INTERVAL: Duration = Duration::from_secs(10);

const _: () = assert!(
    PROGRAM_BYTES_MAX * (TOPIC_NAME_BYTES_MAX + 1) <= WORK_PER_PIECE,
    "a piece compares at least one name"
);

/// Whether every name was compared.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Look {
    /// All names were compared.
    Complete,
    /// More follows.
    Under,
}

/// The state of one expression.
#[derive(Debug, Default)]
struct Known {
    /// The number of subscriptions that use it.
    users: usize,
    /// Its position in the queue, if it is due.
    turn: u64,
    /// The matching topics.
    topics: BTreeSet<String>,
}

/// The expressions of one group.
#[derive(Debug, Default)]
pub(super) struct Patterns {
    known: BTreeMap<String, Known>,
    /// Expressions that no subscription uses any more.
    unused: BTreeSet<String>,
    /// Expressions that wait for a scan, in arrival order.
    due: BTreeSet<(u64, String)>,
    /// The counter for queue positions.
    turns: u64,
    /// The counter's value at the first scan.
    first: Option<u64>,
    /// The running scan. Only its programs are in memory.
    scan: Option<Scan>,
    /// The topics that all expressions were compared with, and when.
    last: Option<(TopicsVersion, Instant)>,
    /// Expressions whose matches changed.
    news: BTreeSet<String>,
    /// The sender of the last heartbeat. As in Kafka, expressions match only the topics that it may describe.
    pub principal: Option<Arc<Principal>>,
    /// When the next step is due.
    pub next: Deadline,
    /// Bytes of the expressions and of what they match.
    bytes: usize,
}

impl Patterns {
    /// Topics of an expression.
    pub(super) fn topics_of(&self, pattern: &str) -> impl Iterator<Item = &String> {
        let known = self.known.get(pattern);
        known.into_iter().flat_map(|known| &known.topics)
    }

    /// Bytes of the expressions and of what they match.
    pub(super) const fn bytes(&self) -> usize {
        self.bytes
    }

    /// Takes the expressions whose matches changed since the last call.
    pub(super) fn take_news(&mut self) -> BTreeSet<String> {
        std::mem::take(&mut self.news)
    }

    /// Adds a reference to an expression.
    pub(super) fn add(&mut self, pattern: &str) {
        if let Some(known) = self.known.get_mut(pattern) {
            known.users += 1;
            return;
        }
        self.turns += 1;
        let known = Known {
            users: 1,
            turn: self.turns,
            topics: BTreeSet::new(),
        };
        self.bytes += TEXT_BYTES + pattern.len();
        self.known.insert(pattern.to_owned(), known);
        self.due.insert((self.turns, pattern.to_owned()));
        debug_assert!(
            self.due.len() <= self.known.len(),
            "an expression is queued once"
        );
    }

    /// Drops a reference to an expression. Its matches are kept for now, in case the member rejoins
    /// at once.
    pub(super) fn remove(&mut self, pattern: &str) {
        debug_assert!(
            self.known.contains_key(pattern),
            "an expression in use is kept"
        );
        if let Some(known) = self.known.get_mut(pattern) {
            known.users -= 1;
            if known.users == 0 {
                self.unused.insert(pattern.to_owned());
            }
        }
    }

    /// Drops unused expressions.
    pub(super) fn forget_unused(&mut self, names: &mut Names) {
        for pattern in std::mem::take(&mut self.unused) {
            let is_unused = self.known.get(&pattern).is_some_and(|one| one.users == 0);
            let Some(known) = is_unused.then(|| self.known.remove(&pattern)).flatten() else {
                continue;
            };
            self.bytes -= TEXT_BYTES + pattern.len() + size(&known.topics);
            known.topics.iter().for_each(|name| names.remove(name));
            self.scan.take_if(|scan| scan.pattern == pattern);
            self.due.remove(&(known.turn, pattern));
        }
        debug_assert_eq!(
            self.known.is_empty(),
            self.bytes == 0,
            "bytes mirror the expressions"
        );
    }

    /// Whether every expression that existed at the first scan has been resolved.
    pub(super) fn knows_first(&self) -> bool {
        let scan = self.scan.iter().map(|scan| scan.turn);
        let next = scan.chain(self.due.first().map(|(turn, _)| *turn)).min();
        next.is_none_or(|next| self.first.is_some_and(|first| next > first))
    }

    /// Compares the next names with the expressions, if that is due.
    pub(super) fn match_topics(
        &mut self,
        now: Instant,
        topics: &dyn Topics,
        names: &mut Names,
    ) -> Look {
        self.look_for(now, topics, names, &mut Work::default())
    }

    fn look_for(
        &mut self,
        now: Instant,
        topics: &dyn Topics,
        names: &mut Names,
        work: &mut Work,
    ) -> Look {
        self.forget_unused(names);
        self.first.get_or_insert(self.turns);
        let version = topics.version();
        let (seen, at) = *self.last.get_or_insert((version, now));
        if seen != version && now >= at.after(INTERVAL) {
            self.last = Some((version, now));
            self.begin_again();
        } else if self.scan.is_none() && self.due.is_empty() {
            return Look::Complete;
        }
        // After a start it takes a heartbeat to learn whose rights count.
        if topics.is_guarded() && self.principal.is_none() && !self.due.is_empty() {
            return Look::Under;
        }
        while let Some(mut scan) = self.scan.take().or_else(|| self.begin(work)) {
            if scan.compare(topics, self.principal.as_deref(), work) == Look::Under {
                self.scan = Some(scan);
                return Look::Under;
            }
            self.conclude(scan, names);
            if work.spent >= WORK_PER_PIECE && !self.due.is_empty() {
                return Look::Under;
            }
        }
        if let Some((_, at)) = &mut self.last {
            *at = now;
        }
        Look::Complete
    }

    /// Requeues every expression after a topic change, behind those already waiting.
    fn begin_again(&mut self) {
        for (pattern, known) in &mut self.known {
            let is_waiting = self.due.contains(&(known.turn, pattern.clone()));
            if !is_waiting {
                self.turns += 1;
                known.turn = self.turns;
                self.due.insert((known.turn, pattern.clone()));
            }
        }
        debug_assert_eq!(
            self.due.len(),
            self.known.len(),
            "every expression is queued once"
        );
    }

    fn begin(&mut self, work: &mut Work) -> Option<Scan> {
        debug_assert!(self.scan.is_none(), "one scan runs at a time");
        let (turn, pattern) = self.due.pop_first()?;
        debug_assert_eq!(
            self.known.get(&pattern).map(|known| known.turn),
            Some(turn),
            "the queue mirrors the expressions"
        );
        // The expression compiled when it arrived. An invalid one from the log matches nothing.
        let programs = VecDeque::from(compile(&pattern).unwrap_or_default());
        let bytes = programs.iter().map(|program| program.bytes);
        work.spent += COMPILE_WORK * bytes.sum::<usize>();
        Some(Scan {
            turn,
            pattern,
            after: programs.front().map_or_else(String::new, Program::start),
            programs,
            topics: BTreeSet::new(),
        })
    }

    /// Stores the matches of an expression.
    fn conclude(&mut self, scan: Scan, names: &mut Names) {
        debug_assert!(
            scan.programs.is_empty(),
            "only a finished scan replaces the matches"
        );
        debug_assert!(
            self.known.contains_key(&scan.pattern),
            "a scan ends with its expression"
        );
        let Some(known) = self.known.get_mut(&scan.pattern) else {
            return;
        };
        for name in scan.topics.difference(&known.topics) {
            names.add(name);
        }
        for name in known.topics.difference(&scan.topics) {
            names.remove(name);
        }
        if known.topics != scan.topics {
            self.bytes = self.bytes - size(&known.topics) + size(&scan.topics);
            known.topics = scan.topics;
            self.news.insert(scan.pattern);
        }
    }
}

fn size(topics: &BTreeSet<String>) -> usize {
    topics.iter().map(|name| TEXT_BYTES + name.len()).sum()
}

/// The work done in the current step.
#[derive(Debug, Default)]
struct Work {
    spent: usize,
}

impl Work {
    /// Charges this much work if the budget allows it.
    const fn takes(&mut self, more: usize) -> bool {
        let fits = self.spent + more <= WORK_PER_PIECE;
        if fits {
            self.spent += more;
        }
        fits
    }
}

/// The scan of one expression over all names.
#[derive(Debug)]
struct Scan {
    turn: u64,
    pattern: String,
    /// The unfinished programs. The first one is running.
    programs: VecDeque<Program>,
    /// The last name that it has seen.
    after: String,
    topics: BTreeSet<String>,
}

impl Scan {
    fn compare(
        &mut self,
        topics: &dyn Topics,
        principal: Option<&Principal>,
        work: &mut Work,
    ) -> Look {
        while let Some(program) = self.programs.front() {
            debug_assert!(
                program.bytes <= PROGRAM_BYTES_MAX,
                "a step has room for one name"
            );
            let names = topics.names_after(&self.after, NAMES_AT_ONCE);
            let mut is_last = names.len() < NAMES_AT_ONCE;
            for name in names {
                if !name.starts_with(&program.prefix) {
                    is_last = true;
                    break;
                }
                if !work.takes(program.bytes * (name.len() + 1)) {
                    return Look::Under;
                }
                self.after.clone_from(&name);
                let is_visible = |principal| {
                    work.spent += JUDGE_WORK;
                    topics.is_visible(principal, &name)
                };
                if program.regex.is_match(&name) && principal.is_none_or(is_visible) {
                    self.topics.insert(name);
                }
            }
            if is_last {
                self.programs.pop_front();
                let next = self.programs.front();
                self.after = next.map_or_else(String::new, Program::start);
            }
        }
        Look::Complete
    }
}

/// Some alternatives of an expression.
#[derive(Debug)]
pub(super) struct Program {
    regex: Regex,
    /// An upper bound on its size.
    bytes: usize,
    /// The literal prefix of all matching names.
    prefix: String,
}

impl Program {
    /// # Errors
    /// The expression is invalid or too large.
    fn compile(text: &str) -> Result<Self, GroupError> {
        let build = |text: &str, bytes| RegexBuilder::new(text).size_limit(bytes).build();
        // Compile it alone first: unbalanced brackets could otherwise pair with the ones that we
        // add.
        if text.contains(')') {
            build(text, PROGRAM_BYTES_MAX).map_err(|_| GroupError::InvalidPattern)?;
        }
        let whole = format!("^(?:{text})$");
        let mut bytes = PROGRAM_BYTES_MIN;
        // A character takes about 32 bytes, so skip size limits that are certainly too small.
        while bytes < 16 * text.len() && bytes < PROGRAM_BYTES_MAX {
            bytes *= 2;
        }
        while bytes <= PROGRAM_BYTES_MAX {
            if let Ok(regex) = build(&whole, bytes) {
                let prefix = prefix_of(text);
                return Ok(Self {
                    regex,
                    bytes,
                    prefix,
                });
            }
            bytes *= 2;
        }
        Err(GroupError::InvalidPattern)
    }

    /// The cursor just before the names with its prefix.
    fn start(&self) -> String {
        debug_assert!(self.prefix.is_ascii(), "the cursor is computed for ASCII");
        let mut start = self.prefix.clone();
        if let Some(last) = start.pop() {
            // Names are ASCII: no name lies between this and the prefix.
            start.extend(char::from_u32(u32::from(last) - 1));
            start.push(char::MAX);
        }
        start
    }
}

/// Compiles an expression that must match a whole name.
///
/// # Errors
/// The expression is invalid or too large.
pub(super) fn compile(pattern: &str) -> Result<Vec<Program>, GroupError> {
    if pattern.len() > PATTERN_BYTES_MAX {
        return Err(GroupError::InvalidPattern);
    }
    let text = unquoted(pattern);
    let whole = peeled(&text);
    let parts = alternatives(whole).into_iter().map(Program::compile);
    let programs: Result<Vec<_>, _> = parts.collect();
    programs.or_else(|_| {
        // `bars` can misjudge where alternatives end.
        let program = Program::compile(&text).map(|program| vec![program]);
        program.or_else(|error| {
            let parts = spread(whole).ok_or(error)?;
            parts.iter().map(|part| Program::compile(part)).collect()
        })
    })
}

/// The position and nesting depth of each bracket and bar.
fn outline(text: &str) -> Vec<(usize, u8, usize)> {
    let (mut groups, mut classes, mut is_escaped) = (0_usize, 0_usize, false);
    let mut outline = Vec::new();
    for (at, byte) in text.bytes().enumerate() {
        match byte {
            _ if is_escaped => is_escaped = false,
            b'\\' => is_escaped = true,
            b'[' => classes += 1,
            b']' => classes = classes.saturating_sub(1),
            _ if classes > 0 => {}
            b'(' => {
                outline.push((at, byte, groups));
                groups += 1;
            }
            b')' => {
                groups = groups.saturating_sub(1);
                outline.push((at, byte, groups));
            }
            b'|' => outline.push((at, byte, groups)),
            _ => {}
        }
    }
    outline
}

/// Positions of the bars between the alternatives of an expression.
fn bars(text: &str) -> impl Iterator<Item = usize> {
    let outline = outline(text).into_iter();
    outline.filter_map(|(at, byte, groups)| (byte == b'|' && groups == 0).then_some(at))
}

/// Strips the anchors and an enclosing group from an expression.
fn peeled(text: &str) -> &str {
    let text = text.strip_prefix('^').unwrap_or(text);
    let end = text.strip_suffix('$').filter(|end| !end.ends_with('\\'));
    let text = end.unwrap_or(text);
    let is_end = |(_, byte, groups): &(usize, u8, usize)| *byte == b')' && *groups == 0;
    let end = outline(text).into_iter().find(is_end);
    let inner = text
        .strip_prefix('(')
        .and_then(|text| text.strip_suffix(')'));
    match inner.filter(|_| end.is_some_and(|(at, ..)| at + 1 == text.len())) {
        Some(inner) => inner.strip_prefix("?:").unwrap_or(inner),
        None => text,
    }
}

/// Splits an oversized expression by distributing the alternatives of its longest group.
fn spread(text: &str) -> Option<Vec<String>> {
    let outline = outline(text).into_iter();
    let brackets = outline.filter(|(_, byte, groups)| *byte != b'|' && *groups == 0);
    let brackets: Vec<usize> = brackets.map(|(at, ..)| at).collect();
    let groups = brackets.chunks_exact(2).map(|pair| (pair[0], pair[1]));
    let (from, to) = groups.max_by_key(|(from, to)| to - from)?;
    let (before, inner, after) = (&text[..from], &text[from + 1..to], &text[to + 1..]);
    let is_repeated = after.starts_with(['*', '+', '?', '{']);
    let inner = inner.strip_prefix("?:").unwrap_or(inner);
    let parts = alternatives(inner).into_iter();
    let parts = parts.map(|part| format!("{before}(?:{part}){after}"));
    (!is_repeated && bars(text).next().is_none()).then(|| parts.collect())
}

/// The alternatives of an expression, short ones together.
fn alternatives(text: &str) -> Vec<&str> {
    // Flags hold for all that follows, also in the next alternative.
    let mut questions = text.match_indices("(?");
    if questions.any(|(at, _)| !text[at + 2..].starts_with([':', 'P', '<'])) {
        return vec![text];
    }
    let mut parts = Vec::new();
    let mut from = 0;
    for at in bars(text) {
        if at - from >= text.len() / PROGRAMS {
            parts.push(&text[from..at]);
            from = at + 1;
        }
    }
    parts.push(&text[from..]);
    parts
}

/// The literal prefix of all names that an expression matches.
fn prefix_of(text: &str) -> String {
    let mut prefix = String::new();
    if bars(text).next().is_some() {
        return prefix;
    }
    let mut rest = text.strip_prefix('^').unwrap_or(text).chars().peekable();
    while let Some(next) = rest.next() {
        let literal = match next {
            '\\' => rest.next().filter(|next| matches!(next, '-' | '.' | '_')),
            '-' | '_' => Some(next),
            _ => Some(next).filter(char::is_ascii_alphanumeric),
        };
        let is_optional = matches!(rest.peek(), Some('*' | '?' | '{'));
        let Some(literal) = literal.filter(|_| !is_optional) else {
            break;
        };
        prefix.push(literal);
    }
    prefix
}

/// Java quotes a literal with `\Q` and `\E`, which RE2 reads and our matcher does not.
fn unquoted(pattern: &str) -> String {
    let mut out = String::with_capacity(pattern.len());
    let mut rest = pattern;
    while let Some((before, quoted)) = rest.split_once("\\Q") {
        let (literal, after) = quoted.split_once("\\E").unwrap_or((quoted, ""));
        out.push_str(before);
        out.push_str(&regex_lite::escape(literal));
        rest = after;
    }
    out.push_str(rest);
    out
}
