//! Whether a JSON Schema accepts every instance that another accepts.
//!
//! Owns: a rule for each keyword. Where the rules cannot prove it, the schemas conflict.
//! Never: proves that the alternatives of a `oneOf` stay disjoint; Confluent's registry does not either.
//! Invariants: a pair of nodes that is being compared counts as compatible, so cycles end; depth and steps are bounded.
//! Source: docs/design/schemas.md#compatibility.

use std::collections::{BTreeMap, BTreeSet};
use std::rc::Rc;

use super::{
    ANY, ARRAY, Array, EVERY_TYPE, FRACTION, Json, NOTHING, NUMBER, Node, OBJECT, Object, STRING,
    Span, is_multiple, text, walk,
};
use crate::language::{Comparison, excerpt};
use crate::limits::DEPTH_MAX;

/// The steps for one pair of nodes, which takes an entry in a set.
const PAIR_STEPS: usize = 8;

/// A broken rule, its explanation, and the path to it.
type Misfit = (&'static str, &'static str, Rc<str>);
type Fits = Result<(), Misfit>;

/// Whether the roles are swapped, the writer's node, the reader's, and the types of the instances concerned.
type Claim = (bool, usize, usize, u8);

struct Proof<'a> {
    writer: &'a Json,
    reader: &'a Json,
    is_swapped: bool,
    comparison: &'a mut Comparison,
    /// Claims that are proved or being proved, and the order in which they were made.
    assumed: BTreeSet<Claim>,
    trail: Vec<Claim>,
    refuted: BTreeMap<Claim, Misfit>,
    depth: usize,
}

impl Json {
    pub(crate) fn compare(&self, writer: &Self, comparison: &mut Comparison) {
        let mut proof = Proof {
            writer,
            reader: self,
            is_swapped: false,
            comparison,
            assumed: BTreeSet::new(),
            trail: Vec::new(),
            refuted: BTreeMap::new(),
            depth: 0,
        };
        if let Err((rule, what, path)) = proof.fits(writer.root, self.root, EVERY_TYPE) {
            comparison.report(rule, &format!("#{path}"), what);
        }
    }

    /// The node that a chain of bare `$ref`s leads to.
    fn behind(&self, node: usize) -> usize {
        let next = |node: &usize| {
            self.nodes[*node]
                .all_of
                .first()
                .copied()
                .filter(|_| self.nodes[*node].is_alias)
        };
        std::iter::successors(Some(node), next)
            .take(DEPTH_MAX)
            .last()
            .unwrap_or(node)
    }
}

impl Proof<'_> {
    /// Whether the reader's node accepts each instance of these types that the writer's node accepts.
    fn fits(&mut self, written: usize, reads: usize, types: u8) -> Fits {
        let (written, reads) = (self.writer.behind(written), self.reader.behind(reads));
        let types = types & !self.writer.nodes[written].refused;
        let claim = (self.is_swapped, written, reads, types);
        self.spend(PAIR_STEPS)?;
        if let Some(misfit) = self.refuted.get(&claim) {
            return Err(misfit.clone());
        }
        if self.depth >= DEPTH_MAX {
            return misfit(
                "TOO_COMPLEX",
                "the schemas are nested too deeply to compare",
            );
        }
        if reads == ANY || types == 0 || !self.assumed.insert(claim) {
            return Ok(());
        }
        let mark = self.trail.len();
        self.trail.push(claim);
        self.depth += 1;
        let result = self.prove(written, reads, types);
        self.depth -= 1;
        if let Err(misfit) = &result {
            // What was proved meanwhile may rest on this claim.
            self.trail
                .drain(mark..)
                .for_each(|claim| _ = self.assumed.remove(&claim));
            self.refuted.insert(claim, misfit.clone());
        }
        result
    }

    /// The same with the roles swapped.
    fn is_covered(&mut self, written: usize, reads: usize) -> bool {
        let swap = |proof: &mut Self| {
            (proof.writer, proof.reader, proof.is_swapped) =
                (proof.reader, proof.writer, !proof.is_swapped)
        };
        swap(self);
        let result = self.fits(reads, written, EVERY_TYPE);
        swap(self);
        result.is_ok()
    }

    fn prove(&mut self, written: usize, reads: usize, types: u8) -> Fits {
        let (writer, reader) = (self.writer, self.reader);
        let node = &writer.nodes[written];
        if let Some(choices) = node.choices.as_ref().filter(|_| reader.unchecked.is_none()) {
            for (_, value) in choices
                .iter()
                .filter(|(_, value)| text::type_of(value) & types != 0)
            {
                self.spend(walk::budget(value) / 8)?;
                let is_never_written = writer.unchecked.is_none()
                    && matches!(writer.check_at(written, value), Ok(Err(_)));
                if !is_never_written && reader.check_at(reads, value) != Ok(Ok(())) {
                    return misfit(
                        "ENUM_ARRAY_NARROWED",
                        "the reader refuses a value that the writer lists",
                    );
                }
            }
            return Ok(());
        }
        let Err(mut misfit) = self.keywords(written, &reader.nodes[reads], types) else {
            return Ok(());
        };
        for alternatives in [&node.any_of, &node.one_of]
            .into_iter()
            .filter(|all| !all.is_empty())
        {
            match alternatives
                .iter()
                .try_for_each(|one| self.fits(*one, reads, types))
            {
                Ok(()) => return Ok(()),
                Err(closer) => misfit = closer,
            }
        }
        node.all_of
            .iter()
            .any(|part| self.fits(*part, reads, types).is_ok())
            .then_some(())
            .ok_or(misfit)
    }

    /// Proves each keyword of the reader from the writer's keywords.
    fn keywords(&mut self, index: usize, reads: &Node, types: u8) -> Fits {
        let writer = self.writer;
        let written = &writer.nodes[index];
        let listed = written.choices.iter().flatten();
        self.spend(
            listed.clone().count()
                + reads
                    .opaque
                    .iter()
                    .map(|(_, text)| text.len())
                    .sum::<usize>(),
        )?;
        if types & reads.refused != 0 {
            return misfit(
                "TYPE_NARROWED",
                "the reader refuses a type that the writer allows",
            );
        }
        if let Some(choices) = &reads.choices
            && (written.choices.is_none()
                || listed
                    .clone()
                    .any(|one| choices.binary_search_by_key(&one.0, |own| own.0).is_err()))
        {
            return misfit(
                "ENUM_ARRAY_NARROWED",
                "the reader lists fewer values than the writer allows",
            );
        }
        if let Some((keyword, _)) = reads.opaque.iter().find(|one| {
            !written.opaque.contains(one) && (one.0 != "pattern" || types & STRING != 0)
        }) {
            let rule = if *keyword == "pattern" {
                "PATTERN_CHANGED"
            } else {
                "KEYWORD_CHANGED"
            };
            return misfit(
                rule,
                "the writer lacks this keyword, or has another value for it",
            )
            .map_err(at(keyword, ""));
        }
        scalars(written, reads, types)?;
        if let Some(reads) = reads.array.as_ref().filter(|_| types & ARRAY != 0) {
            self.arrays(written.array.as_deref().unwrap_or(&Array::default()), reads)?;
        }
        if let Some(reads) = reads.object.as_ref().filter(|_| types & OBJECT != 0) {
            self.objects(
                written.object.as_deref().unwrap_or(&Object::default()),
                reads,
            )?;
        }
        self.combinations(index, reads, types)
    }

    fn combinations(&mut self, index: usize, reads: &Node, types: u8) -> Fits {
        let writer = self.writer;
        let written = &writer.nodes[index];
        reads
            .all_of
            .iter()
            .try_for_each(|part| self.fits(index, *part, types))?;
        for (own, other) in [
            (&reads.any_of, &written.any_of),
            (&reads.one_of, &written.one_of),
        ] {
            let mut finds = |one: usize, types: u8| {
                own.iter()
                    .any(|branch| self.fits(one, *branch, types).is_ok())
            };
            let is_met = own.is_empty()
                || !other.is_empty() && other.iter().all(|one| finds(*one, types))
                || (0..7)
                    .map(|bit| types & 1 << bit)
                    .all(|one| finds(index, one));
            if !is_met {
                return misfit(
                    "SUM_TYPE_NARROWED",
                    "no alternative of the reader accepts all that the writer allows",
                );
            }
        }
        if reads
            .not
            .is_some_and(|own| written.not.is_none_or(|other| !self.is_covered(other, own)))
        {
            return misfit(
                "NOT_TYPE_EXTENDED",
                "the reader's `not` excludes more than the writer's",
            );
        }
        let Some([test, then, otherwise]) = reads.condition else {
            return Ok(());
        };
        let branches = match written.condition {
            Some([other, then, otherwise])
                if self.fits(other, test, EVERY_TYPE).is_ok() && self.is_covered(other, test) =>
            {
                [then, otherwise]
            }
            _ => [index; 2],
        };
        self.fits(branches[0], then, types)
            .map_err(at("then", ""))?;
        self.fits(branches[1], otherwise, types)
            .map_err(at("else", ""))
    }

    fn arrays(&mut self, written: &Array, reads: &Array) -> Fits {
        spans(
            written.count,
            reads.count,
            ["MIN_ITEMS_INCREASED", "MAX_ITEMS_DECREASED"],
        )?;
        if reads.is_unique && !written.is_unique {
            return misfit("UNIQUE_ITEMS_ADDED", "the writer may repeat an item");
        }
        for index in 0..=written.prefix.len().max(reads.prefix.len()) {
            let item = |array: &Array| *array.prefix.get(index).unwrap_or(&array.items);
            self.fits(item(written), item(reads), EVERY_TYPE)
                .map_err(at("items", ""))?;
        }
        let Some((own, span)) = reads.contains else {
            return Ok(());
        };
        match written.contains {
            Some((other, found)) if span.1.is_none() || self.is_covered(other, own) => {
                spans(
                    found,
                    span,
                    ["MIN_CONTAINS_INCREASED", "MAX_CONTAINS_DECREASED"],
                )?;
                self.fits(other, own, EVERY_TYPE)
                    .map_err(at("contains", ""))
            }
            _ => misfit("CONTAINS_CHANGED", "the writer does not promise such items"),
        }
    }

    fn objects(&mut self, written: &Object, reads: &Object) -> Fits {
        self.spend(written.properties.len() + reads.watched.len())?;
        spans(
            written.count,
            reads.count,
            ["MIN_PROPERTIES_INCREASED", "MAX_PROPERTIES_DECREASED"],
        )?;
        let is_among = |name: usize, list: &[usize]| {
            written
                .watched
                .binary_search(&reads.watched[name])
                .is_ok_and(|at| list.binary_search(&at).is_ok())
        };
        if let Some(name) = reads
            .required
            .iter()
            .find(|name| !is_among(**name, &written.required))
        {
            return misfit(
                "REQUIRED_ATTRIBUTE_ADDED",
                "the writer may leave this property out",
            )
            .map_err(at("required", &reads.watched[*name]));
        }
        for (name, others, node) in &reads.dependencies {
            self.spend(written.dependencies.len() + 2 * others.len())?;
            let mut same = written
                .dependencies
                .iter()
                .filter(|(own, ..)| written.watched[*own] == reads.watched[*name]);
            if !same.any(|(_, own, other)| {
                others.iter().all(|name| is_among(*name, own))
                    && self.fits(*other, *node, OBJECT).is_ok()
            }) {
                return misfit("DEPENDENCY_ADDED", "the writer does not promise this")
                    .map_err(at("dependencies", &reads.watched[*name]));
            }
        }
        self.fits(written.names, reads.names, STRING)
            .map_err(at("propertyNames", ""))?;
        self.properties(written, reads)
    }

    /// No pattern is run, so any pattern may match any name.
    fn properties(&mut self, written: &Object, reads: &Object) -> Fits {
        let find = |list: &[(String, usize)], name: &String| {
            list.binary_search_by(|(own, _)| own.cmp(name))
                .ok()
                .map(|at| list[at].1)
        };
        let unlisted = || {
            written
                .patterns
                .iter()
                .map(|(_, node)| *node)
                .chain([written.additional])
        };
        for (name, node) in &reads.properties {
            let result = match find(&written.properties, name) {
                Some(other) => self.fits(other, *node, EVERY_TYPE),
                None => unlisted().try_for_each(|other| self.fits(other, *node, EVERY_TYPE)).or_else(|_| {
                    misfit("PROPERTY_ADDED_TO_OPEN_CONTENT_MODEL", "the writer allows other values under this name; close it with additionalProperties: false")
                }),
            };
            result.map_err(at("properties", name))?;
        }
        for (pattern, node) in &reads.patterns {
            let result = match find(&written.patterns, pattern) {
                Some(other) => self.fits(other, *node, EVERY_TYPE),
                None => written
                    .properties
                    .iter()
                    .map(|one| one.1)
                    .chain(unlisted())
                    .try_for_each(|other| self.fits(other, *node, EVERY_TYPE)),
            };
            result.map_err(at("patternProperties", pattern))?;
        }
        for (keyword, other, own) in [
            ("properties", &written.properties, &reads.properties),
            ("patternProperties", &written.patterns, &reads.patterns),
        ] {
            for (name, node) in other.iter().filter(|(name, _)| find(own, name).is_none()) {
                let refused = |_| {
                    misfit(
                        "PROPERTY_REMOVED_FROM_CLOSED_CONTENT_MODEL",
                        "the reader refuses this property",
                    )
                };
                self.fits(*node, reads.additional, EVERY_TYPE)
                    .or_else(refused)
                    .map_err(at(keyword, name))?;
            }
        }
        match self.fits(written.additional, reads.additional, EVERY_TYPE) {
            Err(_) if reads.additional == NOTHING => misfit(
                "ADDITIONAL_PROPERTIES_REMOVED",
                "the writer allows further properties",
            ),
            result => result.map_err(at("additionalProperties", "")),
        }
    }

    fn spend(&mut self, steps: usize) -> Fits {
        match self.comparison.spend(steps) {
            true => Ok(()),
            false => misfit("TOO_COMPLEX", "the comparison takes too many steps"),
        }
    }
}

fn scalars(written: &Node, reads: &Node, types: u8) -> Fits {
    if types & STRING != 0 {
        spans(
            written.length,
            reads.length,
            ["MIN_LENGTH_INCREASED", "MAX_LENGTH_DECREASED"],
        )?;
    }
    if types & NUMBER == 0 {
        return Ok(());
    }
    for ((other, own), rule) in written
        .bounds
        .iter()
        .zip(&reads.bounds)
        .zip(["MINIMUM_INCREASED", "MAXIMUM_DECREASED"])
    {
        if own > other {
            return misfit(rule, "the reader's range of numbers is narrower");
        }
    }
    let step = written
        .multiple_of
        .or((types & FRACTION == 0).then_some(1.0));
    match reads
        .multiple_of
        .is_none_or(|own| step.is_some_and(|step| is_multiple(step, own)))
    {
        true => Ok(()),
        false => misfit(
            "MULTIPLE_OF_CHANGED",
            "the writer allows numbers that are no such multiple",
        ),
    }
}

fn spans(written: Span, reads: Span, [least, most]: [&'static str; 2]) -> Fits {
    if reads.0 > written.0 {
        return misfit(least, "the reader demands more than the writer");
    }
    match reads.1.unwrap_or(u64::MAX) < written.1.unwrap_or(u64::MAX) {
        true => misfit(most, "the reader allows less than the writer"),
        false => Ok(()),
    }
}

fn misfit(rule: &'static str, what: &'static str) -> Fits {
    Err((rule, what, Rc::default()))
}

/// Puts a keyword and a name before the path of a misfit. A long path keeps its start.
fn at(keyword: &str, name: &str) -> impl FnOnce(Misfit) -> Misfit {
    move |(rule, what, path)| {
        let slash = if name.is_empty() { "" } else { "/" };
        (
            rule,
            what,
            format!("/{keyword}{slash}{}{}", excerpt(name), excerpt(&path)).into(),
        )
    }
}
