//! Compiles CEL.
//!
//! Owns: the grammar, the bounds of a filter, and the types that are known before a record is seen.
//! Never: accepts a comparison that is unknown for every record.
//! Invariants: `!` binds tighter than a comparison, that tighter than `&&`, and that tighter than `||`, as in CEL.
//! Source: docs/replay.md#filters, the CEL language definition.

use super::FilterError;
use super::program::{Condition, Constant, Fields, Number, Operand, Program, Relation, finder};
use super::tokens::{self, Token};
use crate::instructions::time_ms;
use crate::limits::filter::{FIELDS_MAX, LEVELS_MAX, STEPS_MAX, TEXT_BYTES_MAX};

const CONDITION_FIX: &str = "write a condition such as header.region == \"eu\" && value.px > 100";
const NAME_FIX: &str = "use key, value, header, partition, offset, timestamp, size or priority, and put text into quotes";
const SHORTER_FIX: &str = "write a shorter filter, or let the producer set a header that says it";
const RELATIONS: [(&str, Relation); 6] = [
    ("==", Relation::Equal),
    ("!=", Relation::Different),
    (">=", Relation::AtLeast),
    ("<=", Relation::AtMost),
    (">", Relation::Above),
    ("<", Relation::Below),
];

type Parsed<T> = Result<T, FilterError>;

/// What is known of a type before a record is seen.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Type {
    Null,
    Bool,
    Number,
    Text,
    Json,
}

struct Parser<'a> {
    text: &'a str,
    tokens: Vec<Token<'a>>,
    next: usize,
    fields: Fields,
    steps: usize,
    level: usize,
    reads_priority: bool,
}

pub(super) fn compile(text: &str, value_bytes_max: usize) -> Parsed<Program> {
    check_length(text)?;
    let mut parser = Parser {
        text,
        tokens: tokens::cut(text)?,
        next: 0,
        fields: Fields::new(),
        steps: 0,
        level: 0,
        reads_priority: false,
    };
    let root = parser.any()?;
    parser.need("", "join conditions with && or ||")?;
    Ok(Program {
        text: text.to_owned(),
        root,
        fields: parser.fields,
        reads_priority: parser.reads_priority,
        value_bytes_max,
        steps: parser.steps,
    })
}

pub(super) fn check_length(text: &str) -> Parsed<()> {
    if text.len() <= TEXT_BYTES_MAX {
        return Ok(());
    }
    let why = format!(
        "the filter has {} bytes, the limit is {TEXT_BYTES_MAX}",
        text.len()
    );
    Err(FilterError::new(text, TEXT_BYTES_MAX, why, SHORTER_FIX))
}

pub(super) fn too_many_fields(text: &str, at: usize) -> FilterError {
    let why = format!("the filter names more than {FIELDS_MAX} fields");
    FilterError::new(text, at, why, SHORTER_FIX)
}

impl<'a> Parser<'a> {
    fn any(&mut self) -> Parsed<Condition> {
        self.joined("||", Self::all, Condition::Any)
    }

    fn all(&mut self) -> Parsed<Condition> {
        self.joined("&&", Self::single, Condition::All)
    }

    fn joined(
        &mut self,
        sign: &str,
        part: fn(&mut Self) -> Parsed<Condition>,
        join: fn(Vec<Condition>) -> Condition,
    ) -> Parsed<Condition> {
        let first = part(self)?;
        if self.peek().text != sign {
            return Ok(first);
        }
        let mut parts = vec![first];
        while self.take(sign) {
            self.step()?;
            parts.push(part(self)?);
        }
        Ok(join(parts))
    }

    fn single(&mut self) -> Parsed<Condition> {
        let at = self.peek().at;
        let mut negations = 0;
        while self.take("!") {
            self.step()?;
            negations += 1;
        }
        self.step()?;
        let condition = if self.take("(") {
            self.inside(Self::any)?
        } else if self.take("has") {
            self.need("(", "write has(value.name) or has(header.name)")?;
            self.inside(Self::has)?
        } else {
            let left = (self.peek().at, self.operand()?);
            let sign = self.peek().text;
            if negations > 0 && (sign == "in" || RELATIONS.iter().any(|(one, _)| *one == sign)) {
                let fix = "put the comparison into brackets, as in !(value.px > 100)";
                return Err(self.wrong(at, "`!` binds tighter than a comparison", fix));
            }
            self.test(left)?
        };
        Ok(match negations % 2 {
            0 => condition,
            _ => Condition::Not(Box::new(condition)),
        })
    }

    /// What stands after an opening bracket, and the closing one.
    fn inside<T>(&mut self, part: fn(&mut Self) -> Parsed<T>) -> Parsed<T> {
        self.level += 1;
        if self.level > LEVELS_MAX {
            let why = format!("brackets go deeper than {LEVELS_MAX} levels");
            return Err(self.wrong(self.peek().at, why, SHORTER_FIX));
        }
        let inner = part(self)?;
        self.need(")", "close the bracket")?;
        self.level -= 1;
        Ok(inner)
    }

    fn has(&mut self) -> Parsed<Condition> {
        let at = self.peek().at;
        let operand = self.operand()?;
        if let Operand::Header(name) = operand {
            return Ok(Condition::HasHeader(name));
        }
        let Operand::Field(field) = operand else {
            let fix = "write has(value.name), has(header.name), or key != null";
            return Err(self.wrong(at, "has() asks for a field or a header", fix));
        };
        Ok(Condition::HasField(field))
    }

    /// What is asked of an operand, which began at `at`.
    fn test(&mut self, (at, left): (usize, Operand)) -> Parsed<Condition> {
        if self.take(".") {
            return self.method((at, left));
        }
        if self.take("in") {
            return self.membership((at, left));
        }
        if let Some((_, relation)) = RELATIONS.iter().find(|(sign, _)| self.take(sign)) {
            let right = self.operand()?;
            return self.comparison((at, left), *relation, right);
        }
        if type_of(&left) == Type::Json {
            return Ok(Condition::InList(left, vec![Constant::Bool(true)]));
        }
        Err(self.unexpected("a comparison", CONDITION_FIX))
    }

    fn comparison(
        &self,
        (at, left): (usize, Operand),
        relation: Relation,
        right: Operand,
    ) -> Parsed<Condition> {
        let types = [type_of(&left), type_of(&right)];
        self.check_types(at, types)?;
        if !relation.is_equality()
            && types
                .iter()
                .any(|one| matches!(one, Type::Null | Type::Bool))
        {
            return Err(self.wrong(at, "null, true and false have no order", "write == or !="));
        }
        let other = match types {
            [_, Type::Null] => left,
            [Type::Null, _] => right,
            _ => return Ok(Condition::Compare(left, relation, right)),
        };
        let is_null = Condition::InList(other, vec![Constant::Null]);
        Ok(if relation == Relation::Equal {
            is_null
        } else {
            Condition::Not(Box::new(is_null))
        })
    }

    fn check_types(&self, at: usize, types: [Type; 2]) -> Parsed<()> {
        let fix = match types {
            [Type::Json, _] | [_, Type::Json] => return Ok(()),
            [Type::Text, Type::Null] | [Type::Null, Type::Text] => return Ok(()),
            [left, right] if left == right => return Ok(()),
            [Type::Text, Type::Number] => {
                "put the number into quotes, or convert the text, as in int(header.tries) > 3"
            }
            [Type::Number, Type::Text] => {
                "write a number without quotes, and a time as timestamp(\"2030-01-31T09:00:00Z\")"
            }
            _ => "compare text with text in quotes, and a number with a number",
        };
        let [left, right] = types.map(Type::name);
        Err(self.wrong(at, format!("this compares {left} with {right}"), fix))
    }

    fn membership(&mut self, (at, left): (usize, Operand)) -> Parsed<Condition> {
        let fix = "write key in [\"a\", \"b\"], \"a\" in value.tags, or \"trace-id\" in header";
        if self.take("[") {
            let mut list = Vec::new();
            while !self.take("]") {
                self.step()?;
                let at = self.peek().at;
                let member = self.operand()?;
                self.check_types(at, [type_of(&left), type_of(&member)])?;
                let Operand::Constant(constant) = member else {
                    return Err(self.wrong(at, "a list holds only constants", fix));
                };
                list.push(constant);
                if !self.take(",") && self.peek().text != "]" {
                    return Err(self.unexpected("`,` or `]`", "close the list"));
                }
            }
            return Ok(Condition::InList(left, list));
        }
        if let Operand::Constant(Constant::Text(name)) = &left
            && self.take("header")
        {
            return Ok(Condition::HasHeader(name.clone()));
        }
        match (type_of(&left), self.operand()?) {
            (Type::Bool | Type::Number | Type::Text | Type::Json, Operand::Field(field)) => {
                Ok(Condition::InArray(left, field))
            }
            _ => Err(self.wrong(at, "`in` looks for a text or a number in a list", fix)),
        }
    }

    fn method(&mut self, (at, left): (usize, Operand)) -> Parsed<Condition> {
        let fix =
            "use startsWith(\"a\"), endsWith(\"a\") or contains(\"a\"); only value has fields";
        let method = ["startsWith", "endsWith", "contains"]
            .into_iter()
            .find(|name| self.take(name));
        let method = method.ok_or_else(|| self.unexpected("a function of text", fix))?;
        self.check_types(at, [type_of(&left), Type::Text])?;
        self.need("(", fix)?;
        let text = self.inside(Self::quoted)?;
        Ok(match method {
            "startsWith" => Condition::StartsWith(left, text),
            "endsWith" => Condition::EndsWith(left, text),
            _ => Condition::Contains(left, finder(&text)),
        })
    }

    fn operand(&mut self) -> Parsed<Operand> {
        let token = self.peek().clone();
        if token.constant.is_none() && !token.is_name() {
            return Err(self.unexpected("a name, a number or a text", CONDITION_FIX));
        }
        self.next += 1;
        if let Some(constant) = token.constant {
            return Ok(Operand::Constant(constant));
        }
        self.reads_priority |= token.text == "priority";
        Ok(match token.text {
            "null" => Operand::Constant(Constant::Null),
            "true" | "false" => Operand::Constant(Constant::Bool(token.text == "true")),
            "key" => Operand::Key,
            "value" => self.path()?,
            "header" => self.header()?,
            "partition" => Operand::Partition,
            "offset" => Operand::Offset,
            "timestamp" if self.take("(") => self.inside(Self::time)?,
            "timestamp" => Operand::Timestamp,
            "size" => Operand::Size,
            "priority" => Operand::Priority,
            "int" if self.take("(") => Operand::Whole(self.converted()?),
            "double" if self.take("(") => Operand::Real(self.converted()?),
            name => return Err(self.wrong(token.at, format!("`{name}` is unknown"), NAME_FIX)),
        })
    }

    fn converted(&mut self) -> Parsed<Box<Operand>> {
        self.step()?;
        self.inside(Self::operand).map(Box::new)
    }

    fn time(&mut self) -> Parsed<Operand> {
        let (at, text) = (self.peek().at, self.quoted()?);
        let ms = str::from_utf8(&text)
            .ok()
            .filter(|text| text.is_ascii())
            .and_then(time_ms);
        let fix = "write timestamp(\"2030-01-31T09:00:00Z\")";
        let ms = ms.ok_or_else(|| self.wrong(at, "this is no time", fix))?;
        Ok(Operand::Constant(Constant::Number(Number::Whole(
            ms.into(),
        ))))
    }

    fn header(&mut self) -> Parsed<Operand> {
        let fix = "write header.region or header[\"trace-id\"]";
        if let Some(name) = self.member() {
            return Ok(Operand::Header(name.as_bytes().into()));
        }
        self.need("[", fix)?;
        let name = self.quoted()?;
        self.need("]", fix)?;
        Ok(Operand::Header(name))
    }

    fn path(&mut self) -> Parsed<Operand> {
        let mut field = 0;
        loop {
            let at = self.peek().at;
            let child = if let Some(name) = self.member() {
                self.fields.child(field, Some(name.as_bytes()), None)
            } else if self.take("[") {
                self.subscript(field)?
            } else if field == 0 {
                return Ok(Operand::Value);
            } else {
                return Ok(Operand::Field(field));
            };
            field = child.ok_or_else(|| too_many_fields(self.text, at))?;
        }
    }

    fn subscript(&mut self, parent: usize) -> Parsed<Option<usize>> {
        let child = if let Ok(index) = self.peek().text.parse() {
            self.next += 1;
            self.fields.child(parent, None, Some(index))
        } else {
            let name = self.quoted()?;
            self.fields.child(parent, Some(&name), None)
        };
        self.need("]", "write value.legs[0] or value[\"order-id\"]")?;
        Ok(child)
    }

    /// `.name`, unless it is the call of a function.
    fn member(&mut self) -> Option<&'a str> {
        let [dot, name, after, ..] = self.tokens.get(self.next..)? else {
            return None;
        };
        let name = (dot.text == "." && name.is_name() && after.text != "(").then_some(name.text)?;
        self.next += 2;
        Some(name)
    }

    fn quoted(&mut self) -> Parsed<Box<[u8]>> {
        let Some(Constant::Text(text)) = self.peek().constant.clone() else {
            return Err(self.unexpected("a text", "put it into quotes"));
        };
        self.next += 1;
        Ok(text)
    }

    fn step(&mut self) -> Parsed<()> {
        self.steps += 1;
        if self.steps <= STEPS_MAX {
            return Ok(());
        }
        let why = format!("the filter has more than {STEPS_MAX} steps");
        Err(self.wrong(self.peek().at, why, SHORTER_FIX))
    }

    fn peek(&self) -> &Token<'a> {
        &self.tokens[self.next.min(self.tokens.len() - 1)]
    }

    fn take(&mut self, wanted: &str) -> bool {
        let is_there = self.peek().text == wanted;
        self.next += usize::from(is_there);
        is_there
    }

    fn need(&mut self, wanted: &str, fix: &'static str) -> Parsed<()> {
        match (self.take(wanted), wanted) {
            (true, _) => Ok(()),
            (false, "") => Err(self.unexpected("the end", fix)),
            (false, sign) => Err(self.unexpected(&format!("`{sign}`"), fix)),
        }
    }

    fn unexpected(&self, wanted: &str, fix: &'static str) -> FilterError {
        let why = match self.peek().text {
            "" => format!("the filter ends where {wanted} belongs"),
            found => format!("`{found}` stands where {wanted} belongs"),
        };
        self.wrong(self.peek().at, why, fix)
    }

    fn wrong(&self, at: usize, why: impl Into<String>, fix: &'static str) -> FilterError {
        FilterError::new(self.text, at, why, fix)
    }
}

const fn type_of(operand: &Operand) -> Type {
    match operand {
        Operand::Constant(Constant::Null) => Type::Null,
        Operand::Constant(Constant::Bool(_)) => Type::Bool,
        Operand::Constant(Constant::Text(_))
        | Operand::Key
        | Operand::Value
        | Operand::Header(_) => Type::Text,
        Operand::Field(_) => Type::Json,
        Operand::Constant(Constant::Number(_))
        | Operand::Partition
        | Operand::Offset
        | Operand::Timestamp
        | Operand::Size
        | Operand::Priority
        | Operand::Whole(_)
        | Operand::Real(_) => Type::Number,
    }
}

impl Type {
    const fn name(self) -> &'static str {
        match self {
            Self::Null => "null",
            Self::Bool => "true or false",
            Self::Number => "a number",
            Self::Text => "text",
            Self::Json => "a field",
        }
    }
}
