//! The canonical text of a `.proto` file.
//!
//! Owns: its layout, which follows that of Confluent's registry.
//! Never: changes the order of messages or fields.
//! Invariants: the text parses to the tree that it was made from.
//! Source: docs/design/schemas.md#languages.

use std::collections::BTreeMap;

use super::file::{Enum, Field, File, Label, Message, Options, Ranges, Reserved, Service, quote};

#[derive(Default)]
struct Page {
    text: String,
    depth: usize,
}

pub(super) fn file(file: &File) -> String {
    let mut page = Page::default();
    page.line(if file.is_proto3 {
        "syntax = \"proto3\";"
    } else {
        "syntax = \"proto2\";"
    });
    if !file.package.is_empty() {
        page.line(&format!("package {};", file.package));
    }
    page.gap();
    for (path, kind) in &file.imports {
        page.line(&format!("import {kind}{};", quote(path)));
    }
    page.gap();
    page.options(&file.options);
    page.gap();
    file.messages
        .iter()
        .for_each(|message| page.message(message));
    file.enums.iter().for_each(|all| page.enumeration(all));
    page.extensions(&file.extensions);
    file.services
        .iter()
        .for_each(|service| page.service(service));
    page.text
}

impl Page {
    fn message(&mut self, message: &Message) {
        self.block(
            &format!("message {}", message.name),
            &message.options,
            |page| {
                page.reserved(&message.reserved);
                page.ranges("extensions", &message.extension_ranges);
                page.fields(message);
                if !message.messages.is_empty() || !message.enums.is_empty() {
                    page.gap();
                }
                message
                    .messages
                    .iter()
                    .for_each(|nested| page.message(nested));
                message.enums.iter().for_each(|all| page.enumeration(all));
                page.extensions(&message.extensions);
            },
        );
    }

    /// A oneof stands where its first field does.
    fn fields(&mut self, message: &Message) {
        let mut members = BTreeMap::<_, Vec<_>>::new();
        for field in &message.fields {
            members.entry(field.oneof).or_default().push(field);
        }
        for field in &message.fields {
            let Some((name, options)) = field.oneof.and_then(|index| message.oneofs.get(index))
            else {
                self.field(field);
                continue;
            };
            if let Some(fields) = members.remove(&field.oneof) {
                self.block(&format!("oneof {name}"), options, |page| {
                    fields.iter().for_each(|field| page.field(field))
                });
            }
        }
    }

    fn field(&mut self, field: &Field) {
        let label = match field.label {
            Label::None => "",
            Label::Optional => "optional ",
            Label::Required => "required ",
            Label::Repeated => "repeated ",
        };
        let kind = field.key.as_ref().map_or_else(
            || field.kind.clone(),
            |key| format!("map<{key}, {}>", field.kind),
        );
        self.line(&format!(
            "{label}{kind} {} = {}{};",
            field.name,
            field.number,
            bracketed(&field.options)
        ));
    }

    fn enumeration(&mut self, all: &Enum) {
        self.block(&format!("enum {}", all.name), &all.options, |page| {
            page.reserved(&all.reserved);
            for (name, number, options) in &all.values {
                page.line(&format!("{name} = {number}{};", bracketed(options)));
            }
        });
    }

    fn extensions(&mut self, fields: &[Field]) {
        for run in fields.chunk_by(|a, b| a.extendee == b.extendee) {
            let head = format!("extend {}", run.first().map_or("", |field| &field.extendee));
            self.block(&head, &Options::new(), |page| {
                run.iter().for_each(|field| page.field(field))
            });
        }
    }

    fn service(&mut self, service: &Service) {
        self.block(
            &format!("service {}", service.name),
            &service.options,
            |page| {
                for method in &service.methods {
                    let [request, response] = method.ends.each_ref().map(|(name, is_stream)| {
                        format!("({}{name})", if *is_stream { "stream " } else { "" })
                    });
                    let head = format!("rpc {} {request} returns {response}", method.name);
                    match method.options.is_empty() {
                        true => page.line(&format!("{head};")),
                        false => page.block(&head, &method.options, |_| {}),
                    }
                }
            },
        );
    }

    fn reserved(&mut self, reserved: &Reserved) {
        self.ranges("reserved", &reserved.ranges);
        for name in &reserved.names {
            self.line(&format!("reserved {};", quote(name)));
        }
    }

    fn ranges(&mut self, word: &str, ranges: &Ranges) {
        for (first, last) in ranges {
            self.line(&if first == last {
                format!("{word} {first};")
            } else {
                format!("{word} {first} to {last};")
            });
        }
    }

    fn block(&mut self, head: &str, options: &Options, body: impl FnOnce(&mut Self)) {
        self.line(&format!("{head} {{"));
        self.depth += 1;
        self.options(options);
        body(self);
        self.depth -= 1;
        self.line("}");
    }

    fn options(&mut self, options: &Options) {
        for (name, value) in options {
            self.line(&format!("option {name} = {value};"));
        }
    }

    fn gap(&mut self) {
        if !self.text.ends_with("\n\n") && !self.text.ends_with("{\n") {
            self.text.push('\n');
        }
    }

    fn line(&mut self, line: &str) {
        self.text
            .extend(std::iter::repeat_n("  ", self.depth).chain([line, "\n"]));
    }
}

fn bracketed(options: &Options) -> String {
    let each = Vec::from_iter(
        options
            .iter()
            .map(|(name, value)| format!("{name} = {value}")),
    );
    match each.is_empty() {
        true => String::new(),
        false => format!(" [{}]", each.join(", ")),
    }
}
