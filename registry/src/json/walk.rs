//! The check of a JSON payload.
//!
//! Owns: the meaning of each keyword, the depth and the budget.
//! Never: allocates; lets `not` or `anyOf` turn an exhausted budget into a success.
//! Invariants: every reading of a value costs its length in steps.
//! Source: json-schema.org, Validation; docs/design/schemas.md#programs.

use api::schema::Flaw;

use super::text::{self, Parts};
use super::{
    ANY, ARRAY, Array, Json, NOTHING, NUMBER, Node, OBJECT, Object, STRING, WATCHED_MAX,
    is_multiple,
};
use crate::language::{TOO_COSTLY, TOO_DEEP};
use crate::limits::DEPTH_MAX;

/// How often a byte may be read: once for each level around it, and for each alternative that is tried.
const STEPS_PER_BYTE: usize = 32;
/// Further steps, for a short payload with many alternatives.
const STEPS_MIN: usize = 512;
/// Nodes inside each other. A level of the data may take a `$ref` and an alternative besides its own node.
const NODE_DEPTH_MAX: usize = 3 * DEPTH_MAX;

type Checked<'s> = Result<(), Flaw<'s>>;

struct Walk<'s> {
    nodes: &'s [Node],
    steps_left: usize,
    /// Why the walk has no result.
    failure: Option<Flaw<'static>>,
}

impl Json {
    pub(crate) fn check(&self, bytes: &[u8]) -> Checked<'_> {
        if let Some(keyword) = self.unchecked {
            return Err(Flaw::new(
                "the broker cannot check this keyword of the schema; check only ids on this topic",
            )
            .at(keyword));
        }
        self.check_at(self.root, text::whole(bytes)?)?
    }

    /// The verdict of one node on a value, or why there is none.
    pub(super) fn check_at(&self, node: usize, value: &str) -> Result<Checked<'_>, Flaw<'static>> {
        let mut walk = Walk {
            nodes: &self.nodes,
            steps_left: budget(value),
            failure: None,
        };
        let verdict = walk.value(node, value, 0);
        walk.failure.map_or(Ok(verdict), Err)
    }
}

pub(super) const fn budget(value: &str) -> usize {
    STEPS_MIN + STEPS_PER_BYTE * value.len()
}

impl<'s> Walk<'s> {
    fn value(&mut self, index: usize, value: &str, depth: usize) -> Checked<'s> {
        if depth >= NODE_DEPTH_MAX {
            self.failure = Some(TOO_DEEP);
        }
        // The type of a number depends on all its digits.
        let is_number = matches!(value.as_bytes().first(), Some(b'-' | b'0'..=b'9'));
        self.spend(if is_number { value.len() } else { 1 })?;
        let (nodes, kind) = (self.nodes, text::type_of(value));
        let node = &nodes[index];
        require(index != NOTHING, "the schema allows no value here")?;
        require(node.refused & kind == 0, "a value has the wrong type")?;
        if let Some(choices) = &node.choices {
            let digest = self.digest(value)?;
            require(
                choices.binary_search_by_key(&digest, |one| one.0).is_ok(),
                "a value is not among those that the schema lists",
            )?;
        }
        match (kind, &node.array, &node.object) {
            (ARRAY, Some(array), _) => self.array(array, value, depth + 1)?,
            (OBJECT, _, Some(object)) => self.object(object, value, depth + 1)?,
            (STRING, ..) if node.length != super::Span::default() => {
                self.spend(value.len())?;
                require(
                    node.length.has(text::characters(value).count()),
                    "a string is too short or too long",
                )?;
            }
            _ if kind & NUMBER != 0 => check_number(node, value)?,
            _ => {}
        }
        self.combinations(node, value, depth + 1)
    }

    fn combinations(&mut self, node: &Node, value: &str, depth: usize) -> Checked<'s> {
        for part in &node.all_of {
            self.value(*part, value, depth)?;
        }
        let mut fits = |part: &usize| self.value(*part, value, depth).is_ok();
        require(
            node.any_of.is_empty() || node.any_of.iter().any(&mut fits),
            "a value matches no schema of anyOf",
        )?;
        let count = node.one_of.iter().filter(|part| fits(part)).take(2).count();
        require(
            node.one_of.is_empty() || count == 1,
            "a value does not match exactly one schema of oneOf",
        )?;
        require(
            !node.not.iter().any(&mut fits),
            "a value matches the schema of `not`",
        )?;
        match node
            .condition
            .map(|[test, then, otherwise]| if fits(&test) { then } else { otherwise })
        {
            Some(branch) => self.value(branch, value, depth),
            None => Ok(()),
        }
    }

    fn array(&mut self, array: &Array, value: &str, depth: usize) -> Checked<'s> {
        self.spend(value.len())?;
        let (mut count, mut found) = (0, 0);
        for item in Parts::of(value) {
            self.value(
                *array.prefix.get(count).unwrap_or(&array.items),
                item,
                depth,
            )?;
            found += usize::from(
                array
                    .contains
                    .is_some_and(|(node, _)| self.value(node, item, depth).is_ok()),
            );
            count += 1;
        }
        require(
            array.count.has(count),
            "an array has too few or too many items",
        )?;
        require(
            array.contains.is_none_or(|(_, span)| span.has(found)),
            "too few or too many items match `contains`",
        )?;
        match count {
            _ if !array.is_unique => Ok(()),
            ..=32 => self.unique::<32>(value),
            _ => self.unique::<2_048>(value),
        }
    }

    /// Compares the digests of `N` items at a time with each other and with those of all later items.
    // The digests must not be on the stack while the walk recurses.
    #[inline(never)]
    fn unique<const N: usize>(&mut self, value: &str) -> Checked<'s> {
        const TWICE: &str = "an array has the same item twice";
        let (mut room, mut items) = ([0; N], Parts::of(value));
        loop {
            let mut count = 0;
            for (slot, item) in room.iter_mut().zip(&mut items) {
                (*slot, count) = (self.digest(item)?, count + 1);
            }
            let digests = &mut room[..count];
            digests.sort_unstable();
            require(digests.is_sorted_by(|a, b| a < b), TWICE)?;
            for item in items.clone() {
                require(digests.binary_search(&self.digest(item)?).is_err(), TWICE)?;
            }
            if count < N {
                return Ok(());
            }
        }
    }

    fn object(&mut self, object: &'s Object, value: &str, depth: usize) -> Checked<'s> {
        let (mut count, mut seen) = (0, [0_u64; WATCHED_MAX / 64]);
        let mut parts = Parts::of(value);
        let mut unread = parts.unread();
        while let Some((key, member)) = parts.next().zip(parts.next()) {
            // An alternative that fails at its first member has not read the others.
            self.spend(unread - parts.unread())?;
            unread = parts.unread();
            let order = |name: &String| name.chars().cmp(text::characters(key));
            match object
                .properties
                .binary_search_by(|(name, _)| order(name))
                .map(|at| &object.properties[at])
            {
                Ok((name, node)) => self
                    .value(*node, member, depth)
                    .map_err(|flaw| flaw.at(name))?,
                Err(_) if object.additional == NOTHING => {
                    return Err(Flaw::new(
                        "an object has a property that the schema does not list",
                    ));
                }
                Err(_) => self.value(object.additional, member, depth)?,
            }
            if object.names != ANY {
                self.value(object.names, key, depth)?;
            }
            if let Ok(at) = object.watched.binary_search_by(order) {
                seen.iter_mut()
                    .skip(at / 64)
                    .take(1)
                    .for_each(|word| *word |= 1 << (at % 64));
            }
            count += 1;
        }
        // White space before the closing brace was read too.
        self.spend(unread)?;
        require(
            object.count.has(count),
            "an object has too few or too many properties",
        )?;
        let has = |at: usize| {
            seen.get(at / 64)
                .is_some_and(|word| word >> (at % 64) & 1 == 1)
        };
        let demand = |names: &[usize]| match names.iter().find(|at| !has(**at)) {
            Some(at) => Err(Flaw::new("a required property is missing").at(&object.watched[*at])),
            None => Ok(()),
        };
        demand(&object.required)?;
        self.spend(object.dependencies.len())?;
        for (_, names, node) in object.dependencies.iter().filter(|(name, ..)| has(*name)) {
            self.spend(names.len())?;
            demand(names)?;
            self.value(*node, value, depth)?;
        }
        Ok(())
    }

    fn digest(&mut self, value: &str) -> Result<u64, Flaw<'s>> {
        let mut steps = 0;
        let digest = text::digest(value, &mut steps);
        self.spend(steps).map(|()| digest)
    }

    fn spend(&mut self, steps: usize) -> Checked<'s> {
        match self.steps_left.checked_sub(steps) {
            Some(left) => self.steps_left = left,
            None => self.failure = self.failure.or(Some(TOO_COSTLY)),
        }
        self.failure.map_or(Ok(()), Err)
    }
}

fn check_number(node: &Node, value: &str) -> Checked<'static> {
    if node.bounds == [None; 2] && node.multiple_of.is_none() {
        return Ok(());
    }
    let number = text::number(value);
    for (bound, number) in node.bounds.iter().zip([number, -number]) {
        let is_within = bound.is_none_or(|bound| {
            number > bound.value || number == bound.value && !bound.is_exclusive
        });
        require(is_within, "a number is out of range")?;
    }
    require(
        node.multiple_of
            .is_none_or(|step| is_multiple(number, step)),
        "a number is no multiple of multipleOf",
    )
}

#[expect(
    clippy::fn_params_excessive_bools,
    reason = "it is a condition, not a mode"
)]
const fn require(holds: bool, what: &'static str) -> Checked<'static> {
    if holds { Ok(()) } else { Err(Flaw::new(what)) }
}
