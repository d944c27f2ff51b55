//! The parser of `.proto` texts.
//!
//! Owns: tokens and grammar of proto2 and proto3.
//! Never: interprets an option, or accepts groups and editions.
//! Invariants: every loop takes a token; only messages recurse, and their depth is bounded.
//! Source: the language specifications of proto2 and proto3; docs/design/schemas.md#languages.

use super::file::{
    Enum, Field, File, Label, Message, Method, NESTING_MAX, NUMBER_MAX, Options, Ranges, Reserved,
    Service, inside, unquote,
};
use crate::language::{excerpt, is_identifier};
use crate::limits::NAME_BYTES_MAX;

type Parsed<T> = Result<T, String>;

struct Parser<'a> {
    /// The next token; empty at the end.
    token: &'a str,
    rest: &'a str,
}

pub(super) fn file(source: &str) -> Parsed<File> {
    let mut parser = Parser {
        token: "",
        rest: source.trim_start_matches('\u{feff}'),
    };
    parser.file().map_err(|why| {
        let read = source
            .get(..source.len() - parser.rest.len())
            .unwrap_or_default();
        format!("line {}: {why}", read.lines().count().max(1))
    })
}

impl<'a> Parser<'a> {
    fn file(&mut self) -> Parsed<File> {
        let mut file = File::default();
        self.take()?;
        while !self.token.is_empty() {
            match self.take()? {
                ";" => {}
                "syntax" => {
                    self.expect("=")?;
                    file.is_proto3 = match self.string()?.as_str() {
                        "proto3" => true,
                        "proto2" => false,
                        _ => return Err("the syntax is proto2 or proto3".to_owned()),
                    };
                }
                "edition" => {
                    return Err("editions are not supported; use proto2 or proto3".to_owned());
                }
                "package" => file.package = self.type_name()?.trim_start_matches('.').to_owned(),
                "import" => {
                    let kind = if self.skip("public")? {
                        "public "
                    } else if self.skip("weak")? {
                        "weak "
                    } else {
                        ""
                    };
                    file.imports.push((self.string()?, kind));
                }
                "option" => file.options.push(self.option()?),
                "message" => file.messages.push(self.message(1)?),
                "enum" => file.enums.push(self.enumeration()?),
                "extend" => self.extend(&mut file.extensions)?,
                "service" => file.services.push(self.service()?),
                other => return Err(format!("`{}` begins no declaration", excerpt(other))),
            }
        }
        Ok(file)
    }

    fn message(&mut self, depth: usize) -> Parsed<Message> {
        if depth > NESTING_MAX {
            return Err(format!("messages are nested more than {NESTING_MAX} deep"));
        }
        let mut message = Message {
            name: self.name()?,
            ..Message::default()
        };
        message.options = self.block(|parser| {
            if parser.skip("message")? {
                message.messages.push(parser.message(depth + 1)?);
            } else if parser.skip("enum")? {
                message.enums.push(parser.enumeration()?);
            } else if parser.skip("extend")? {
                parser.extend(&mut message.extensions)?;
            } else if parser.skip("extensions")? {
                parser.ranges(&mut message.extension_ranges, NUMBER_MAX)?;
                parser.end_of_field()?;
            } else if parser.skip("reserved")? {
                parser.reserved(&mut message.reserved, NUMBER_MAX)?;
            } else if parser.skip("oneof")? {
                parser.oneof(&mut message)?;
            } else {
                message.fields.push(parser.field()?);
            }
            Ok(())
        })?;
        Ok(message)
    }

    /// Reads `{ ... }`, and gives its options. Every other statement goes to `statement`.
    fn block(&mut self, mut statement: impl FnMut(&mut Self) -> Parsed<()>) -> Parsed<Options> {
        let mut options = Options::new();
        self.expect("{")?;
        while !self.skip("}")? {
            if self.skip("option")? {
                options.push(self.option()?);
            } else if !self.skip(";")? {
                statement(self)?;
            }
        }
        Ok(options)
    }

    fn oneof(&mut self, message: &mut Message) -> Parsed<()> {
        let (name, oneof) = (self.name()?, Some(message.oneofs.len()));
        let before = message.fields.len();
        let options = self.block(|parser| {
            let field = parser.field()?;
            if field.label != Label::None || field.key.is_some() {
                return Err("a field of a oneof has no label and is no map".to_owned());
            }
            message.fields.push(Field { oneof, ..field });
            Ok(())
        })?;
        if message.fields.len() == before {
            return Err(format!("the oneof `{name}` has no field"));
        }
        message.oneofs.push((name, options));
        Ok(())
    }

    fn extend(&mut self, extensions: &mut Vec<Field>) -> Parsed<()> {
        let extendee = self.type_name()?;
        let each = |parser: &mut Self| {
            let field = parser.field()?;
            if field.key.is_some() {
                return Err("an extension is no map".to_owned());
            }
            extensions.push(Field {
                extendee: extendee.clone(),
                ..field
            });
            Ok(())
        };
        self.block(each).map(drop)
    }

    fn field(&mut self) -> Parsed<Field> {
        let label = match self.token {
            "optional" => Label::Optional,
            "required" => Label::Required,
            "repeated" => Label::Repeated,
            _ => Label::None,
        };
        if label != Label::None {
            self.take()?;
        }
        let mut field = Field {
            label,
            kind: self.type_name()?,
            ..Field::default()
        };
        if field.kind == "group" {
            return Err("groups are not supported; use a nested message".to_owned());
        }
        if field.kind == "map" && label == Label::None && self.skip("<")? {
            field.key = Some(self.name()?);
            self.expect(",")?;
            field.kind = self.type_name()?;
            self.expect(">")?;
        }
        field.name = self.name()?;
        self.expect("=")?;
        field.number = self.number()?;
        if !(1..=NUMBER_MAX).contains(&field.number) || (19_000..20_000).contains(&field.number) {
            return Err(format!(
                "a field number is from 1 to {NUMBER_MAX}, without 19000 to 19999"
            ));
        }
        field.options = self.end_of_field()?;
        Ok(field)
    }

    /// Reads the options in brackets, if there are any, and the semicolon.
    fn end_of_field(&mut self) -> Parsed<Options> {
        let mut options = Options::new();
        if self.skip("[")? {
            options.push(self.option()?);
            while self.skip(",")? {
                options.push(self.option()?);
            }
            self.expect("]")?;
        }
        self.expect(";")?;
        Ok(options)
    }

    fn enumeration(&mut self) -> Parsed<Enum> {
        let mut all = Enum {
            name: self.name()?,
            ..Enum::default()
        };
        all.options = self.block(|parser| {
            if parser.skip("reserved")? {
                return parser.reserved(&mut all.reserved, i32::MAX.into());
            }
            let name = parser.name()?;
            parser.expect("=")?;
            all.values
                .push((name, parser.number()?, parser.end_of_field()?));
            Ok(())
        })?;
        match all.values.is_empty() {
            true => Err(format!("the enum `{}` has no value", all.name)),
            false => Ok(all),
        }
    }

    fn service(&mut self) -> Parsed<Service> {
        let mut service = Service {
            name: self.name()?,
            ..Service::default()
        };
        service.options = self.block(|parser| {
            parser.expect("rpc")?;
            let (name, request) = (parser.name()?, parser.end_of_method()?);
            parser.expect("returns")?;
            let ends = [request, parser.end_of_method()?];
            let options = match parser.skip(";")? {
                true => Options::new(),
                false => parser.block(|parser| Err(parser.unexpected("an option")))?,
            };
            service.methods.push(Method {
                name,
                ends,
                options,
            });
            Ok(())
        })?;
        Ok(service)
    }

    fn end_of_method(&mut self) -> Parsed<(String, bool)> {
        self.expect("(")?;
        let (is_stream, name) = (self.skip("stream")?, self.type_name()?);
        self.expect(")")?;
        Ok((name, is_stream))
    }

    fn reserved(&mut self, reserved: &mut Reserved, highest: i64) -> Parsed<()> {
        if !self.is_at_string() {
            self.ranges(&mut reserved.ranges, highest)?;
        }
        while self.is_at_string() {
            reserved.names.push(self.string()?);
            self.skip(",")?;
        }
        self.expect(";")
    }

    fn ranges(&mut self, ranges: &mut Ranges, highest: i64) -> Parsed<()> {
        loop {
            let first = self.number()?;
            let last = match self.skip("to")? {
                true if self.skip("max")? => highest,
                true => self.number()?,
                false => first,
            };
            ranges.push((first, last));
            if !self.skip(",")? {
                return Ok(());
            }
        }
    }

    fn option(&mut self) -> Parsed<(String, String)> {
        let mut name = String::new();
        while name.is_empty()
            || self.token == "("
            || self.token.starts_with('.')
            || name.ends_with('.')
        {
            if self.skip("(")? {
                name += &format!("({})", self.type_name()?);
                self.expect(")")?;
            } else if self.token.starts_with(is_word) {
                name += self.take()?;
            } else {
                return Err(self.unexpected("the name of an option"));
            }
        }
        self.expect("=")?;
        Ok((name, self.constant()?))
    }

    fn constant(&mut self) -> Parsed<String> {
        if self.is_at_string() {
            return self.literal();
        }
        if self.token != "{" {
            let sign = if self.skip("-")? { "-" } else { "" };
            self.skip("+")?;
            return match self.token.starts_with(is_word) {
                true => Ok(format!("{sign}{}", self.take()?)),
                false => Err(self.unexpected("a value")),
            };
        }
        let (mut tokens, mut depth) = (Vec::new(), 0_usize);
        while tokens.is_empty() || depth > 0 {
            match self.token {
                "" => return Err(self.unexpected("`}`")),
                "{" => depth += 1,
                "}" => depth -= 1,
                _ => {}
            }
            tokens.push(self.take()?);
        }
        Ok(tokens.join(" "))
    }

    /// Joins adjacent string literals into one.
    fn literal(&mut self) -> Parsed<String> {
        let (mut joined, mut is_escaped) = (String::from('"'), false);
        while self.is_at_string() {
            for letter in inside(self.take()?).chars() {
                joined.extend((letter == '"' && !is_escaped).then_some('\\'));
                joined.push(letter);
                is_escaped = letter == '\\' && !is_escaped;
            }
        }
        Ok(joined + "\"")
    }

    fn string(&mut self) -> Parsed<String> {
        match self.is_at_string() {
            true => Ok(unquote(&self.literal()?)),
            false => Err(self.unexpected("a string")),
        }
    }

    fn is_at_string(&self) -> bool {
        self.token.starts_with(['"', '\''])
    }

    fn number(&mut self) -> Parsed<i64> {
        let sign = if self.skip("-")? { -1 } else { 1 };
        let digits = self.token.to_ascii_lowercase();
        let number = match digits.strip_prefix("0x") {
            Some(hex) => u32::from_str_radix(hex, 16),
            None => u32::from_str_radix(&digits, if digits.starts_with('0') { 8 } else { 10 }),
        };
        let number = number
            .ok()
            .map(|number| sign * i64::from(number))
            .filter(|number| i32::try_from(*number).is_ok());
        let number = number.ok_or_else(|| self.unexpected("a number of 32 bits"))?;
        self.take().map(|_| number)
    }

    fn name(&mut self) -> Parsed<String> {
        match is_identifier(self.token) && self.token.len() <= NAME_BYTES_MAX {
            true => self.take().map(str::to_owned),
            false => Err(self.unexpected("a name")),
        }
    }

    fn type_name(&mut self) -> Parsed<String> {
        let parts = || {
            self.token
                .strip_prefix('.')
                .unwrap_or(self.token)
                .split('.')
        };
        match parts().all(is_identifier)
            && parts().count() <= 2 * NESTING_MAX
            && self.token.len() <= NAME_BYTES_MAX
        {
            true => self.take().map(str::to_owned),
            false => Err(self.unexpected("a name")),
        }
    }

    fn expect(&mut self, token: &str) -> Parsed<()> {
        match self.skip(token)? {
            true => Ok(()),
            false => Err(self.unexpected(&format!("`{token}`"))),
        }
    }

    fn skip(&mut self, token: &str) -> Parsed<bool> {
        let is_there = self.token == token;
        if is_there {
            self.take()?;
        }
        Ok(is_there)
    }

    fn unexpected(&self, wanted: &str) -> String {
        match self.token {
            "" => format!("expected {wanted}, but the text ends"),
            found => format!("expected {wanted}, but found `{}`", excerpt(found)),
        }
    }

    fn take(&mut self) -> Parsed<&'a str> {
        loop {
            self.rest = self.rest.trim_start();
            self.rest = if let Some(comment) = self.rest.strip_prefix("//") {
                comment.split_once('\n').map_or("", |(_, rest)| rest)
            } else if let Some(comment) = self.rest.strip_prefix("/*") {
                comment.split_once("*/").ok_or("a comment has no end")?.1
            } else {
                break;
            };
        }
        let (next, rest) = self.rest.split_at(token_length(self.rest)?);
        self.rest = rest;
        Ok(std::mem::replace(&mut self.token, next))
    }
}

const fn is_word(letter: char) -> bool {
    letter.is_ascii_alphanumeric() || letter == '_' || letter == '.'
}

fn token_length(text: &str) -> Parsed<usize> {
    let mut letters = text.char_indices();
    let Some((_, first)) = letters.next() else {
        return Ok(0);
    };
    if first == '"' || first == '\'' {
        while let Some((at, letter)) = letters.next().filter(|(_, letter)| *letter != '\n') {
            if letter == first {
                return Ok(at + 1);
            }
            if letter == '\\' {
                letters.next();
            }
        }
        return Err("a string has no end".to_owned());
    }
    if !is_word(first) {
        return Ok(first.len_utf8());
    }
    let mut last = first;
    let end = letters.find(|(_, letter)| {
        let is_exponent =
            first.is_ascii_digit() && matches!((last, letter), ('e' | 'E', '+' | '-'));
        last = *letter;
        !is_word(*letter) && !is_exponent
    });
    Ok(end.map_or(text.len(), |(at, _)| at))
}
