//! The machine: conversations, rights, the table, and a model.

use api::schema::{CheckedTopic, Depth, Rule, Strategy};
use model::ids::TopicId;
use model::prng::Prng;
use serde_json::json;

use super::*;
use crate::foreign::request;

/// A registry and its log.
#[derive(Default)]
struct Rig {
    registry: Registry,
    log: Vec<Entry>,
}

impl Rig {
    fn ask(&mut self, method: &str, address: &str, body: &str) -> Result<Value, u32> {
        self.ask_as(&|_, _| true, (method, address), body)
    }

    fn ask_as(
        &mut self,
        rights: Rights<'_>,
        (method, address): (&str, &str),
        body: &str,
    ) -> Result<Value, u32> {
        let body = match body.strip_prefix('<') {
            Some(name) => {
                json!({ "schema": json!(name.trim_end_matches('>')).to_string() }).to_string()
            }
            None => body.to_owned(),
        };
        let verdict = request(method, address, &body)
            .and_then(|request| self.registry.judge(&request, rights));
        let verdict = verdict.map_err(|fault| fault.code)?;
        verdict
            .entries
            .into_iter()
            .for_each(|entry| self.write(entry));
        Ok(match verdict.body {
            Body::Json(value) => value,
            Body::Text(text) => serde_json::from_str(&text).unwrap(),
        })
    }

    fn write(&mut self, entry: Entry) {
        self.registry
            .apply(&entry.0, entry.1.as_ref().map(String::as_bytes))
            .unwrap();
        self.log.push(entry);
    }

    /// A broker judges a request and dies. Its batch is in the log or not, and the client hears nothing.
    fn crash_in(&mut self, (address, body): (&str, &str), batches_kept: usize) {
        let length = self.log.len();
        self.ask("POST", address, body).ok();
        let mut log = std::mem::take(self).log;
        log.truncate(length + batches_kept);
        log.into_iter().for_each(|entry| self.write(entry));
    }

    /// A restart after a compaction that has also dropped the tombstones.
    fn compact_and_restart(&mut self) {
        let log = std::mem::take(self).log;
        let newest = BTreeMap::from_iter(log.iter().enumerate().map(|(at, entry)| (&entry.0, at)));
        let kept = log
            .iter()
            .enumerate()
            .filter(|(at, entry)| newest[&entry.0] == *at && entry.1.is_some());
        kept.for_each(|(_, entry)| self.write(entry.clone()));
    }
}

fn contains(found: &Value, wanted: &Value) -> bool {
    match (found, wanted) {
        (Value::Object(_), Value::Object(wanted)) => wanted
            .iter()
            .all(|(key, wanted)| contains(&found[key], wanted)),
        (Value::Array(found), Value::Array(wanted)) => {
            found.len() == wanted.len() && found.iter().zip(wanted).all(|(a, b)| contains(a, b))
        }
        _ => found == wanted,
    }
}

#[test]
fn each_conversation_gets_its_answers_and_survives_compaction() {
    let paragraphs = include_str!("conversations.txt").split("\n\n");
    for paragraph in paragraphs.chain([include_str!("karapace.txt")]) {
        let mut rig = Rig::default();
        for line in paragraph.lines().filter(|line| !line.starts_with('#')) {
            let (asked, wanted) = line.split_once(" -> ").unwrap_or((line, ""));
            let mut words = asked.splitn(3, ' ');
            let [method, address, body] = [(); 3].map(|()| words.next().unwrap_or_default());
            if method == "=" {
                rig.write((
                    address.into(),
                    Some(body.trim_matches('"').to_owned()).filter(|_| !body.is_empty()),
                ));
                continue;
            }
            let found = rig.ask(method, address, body).unwrap_or_else(Value::from);
            assert!(
                contains(&found, &serde_json::from_str(wanted).unwrap()),
                "{line}: {found}"
            );
        }
        let state = |rig: &mut Rig| {
            (
                rig.ask("GET", "/schemas?deleted=true", ""),
                rig.registry.highest_ids.clone(),
                rig.registry.settings.clone(),
                rig.registry.bytes,
            )
        };
        let before = state(&mut rig);
        rig.compact_and_restart();
        assert_eq!(state(&mut rig), before);
    }
}

#[test]
fn keys_are_written_as_confluent_writes_them() {
    let mut rig = Rig::default();
    rig.ask("POST", "/subjects/a/versions", "<int>").unwrap();
    rig.ask("PUT", "/config", r#"{"compatibility":"FULL"}"#)
        .unwrap();
    rig.ask("DELETE", "/subjects/a", "").unwrap();
    let keys = Vec::from_iter(rig.log.iter().map(|(key, _)| str::from_utf8(key).unwrap()));
    let wanted = [
        r#"{"keytype":"SCHEMA","subject":"a","version":1,"magic":1}"#,
        r#"{"keytype":"CONFIG","subject":null,"magic":0}"#,
        r#"{"keytype":"DELETE_SUBJECT","subject":"a","magic":0}"#,
    ];
    assert_eq!(keys, wanted);
}

#[test]
fn a_hidden_subject_shows_through_no_list_id_alias_or_reference() {
    let mut rig = Rig::default();
    let guid = rig
        .ask("POST", "/subjects/:.x:secret-value/versions", "<int>")
        .unwrap()["guid"]
        .clone();
    rig.ask("POST", "/subjects/secret-value/versions", "<int>")
        .unwrap();
    let rights = |_, resource: Resource<'_>| resource == Resource::Topic("own");
    let mut ask = |method, address: &str, body| rig.ask_as(&rights, (method, address), body);
    assert_eq!(ask("GET", "/subjects", ""), Ok(json!([])));
    assert_eq!(ask("GET", "/schemas", ""), Ok(json!([])));
    assert_eq!(ask("GET", "/contexts", ""), Ok(json!(["."])));
    assert_eq!(ask("GET", "/schemas/ids/1", ""), Err(40403));
    assert_eq!(
        ask(
            "GET",
            &format!("/schemas/guids/{}", guid.as_str().unwrap()),
            ""
        ),
        Err(40403)
    );
    assert_eq!(
        ask("PUT", "/config", r#"{"compatibility":"NONE"}"#),
        Err(40301)
    );
    let referring =
        r#"{"schema":"\"int\"","references":[{"name":"s","subject":"secret-value","version":1}]}"#;
    assert_eq!(
        ask("POST", "/subjects/own-value/versions", referring),
        Err(40301)
    );
    ask("PUT", "/config/own-key", r#"{"alias":"secret-value"}"#).unwrap();
    assert_eq!(ask("GET", "/subjects/own-key/versions/1", ""), Err(40301));
    assert_eq!(ask("DELETE", "/subjects/own-key", ""), Err(40301));
}

#[test]
fn references_end_at_their_depth_and_schemas_at_their_size() {
    let mut rig = Rig::default();
    rig.ask("POST", "/subjects/0/versions", "<int>").unwrap();
    let accepted = (1..40).take_while(|level| {
        let references = ["a", "b"]
            .map(|name| json!({ "name": name, "subject": (level - 1).to_string(), "version": 1 }));
        rig.ask(
            "POST",
            &format!("/subjects/{level}/versions"),
            &json!({ "schema": "\"int\"", "references": references }).to_string(),
        )
        .is_ok()
    });
    assert_eq!(accepted.count(), crate::limits::REFERENCE_DEPTH_MAX);
    let large = format!("<{}>", "a".repeat(crate::limits::SCHEMA_BYTES_MAX));
    assert_eq!(rig.ask("POST", "/subjects/a/versions", &large), Err(42209));
}

#[test]
fn each_strategy_allows_the_live_versions_of_its_subjects() {
    let mut rig = Rig::default();
    let record = |doc: usize| json!({ "schema": json!({ "type": "record", "name": "x.R", "doc": doc.to_string(), "fields": [] }).to_string() });
    for (doc, subject) in [
        "t-value",
        "t-key",
        "x.R",
        "t-x.R",
        "u-x.R",
        "x.Other",
        ":.c:t-value",
        "t-value",
    ]
    .iter()
    .enumerate()
    {
        rig.ask(
            "POST",
            &format!("/subjects/{subject}/versions"),
            &record(doc).to_string(),
        )
        .unwrap();
    }
    rig.ask("DELETE", "/subjects/t-value/versions/1", "")
        .unwrap();
    let id = TopicId::from_bytes([1; 16]);
    let allowed = |strategy| {
        let rule = Rule {
            key: (Depth::Id, strategy),
            value: (Depth::Full, strategy),
        };
        let table = rig.registry.table(&[CheckedTopic {
            id,
            name: "t".to_owned(),
            rule,
        }]);
        [&table[&id].key, &table[&id].value].map(|part| {
            Vec::from_iter(
                part.schemas
                    .iter()
                    .map(|known| (known.id, known.program.is_some())),
            )
        })
    };
    assert_eq!(allowed(Strategy::Topic), [[(2, false)], [(7, true)]]);
    assert_eq!(allowed(Strategy::Record), [[(3, false)], [(3, true)]]);
    assert_eq!(allowed(Strategy::TopicRecord), [[(4, false)], [(4, true)]]);
}

#[test]
fn rights_on_topics_choose_no_id_and_open_no_context() {
    let mut rig = Rig::default();
    let rights = |_, resource: Resource<'_>| resource != Resource::Cluster;
    for (method, address, body) in [
        ("PUT", "/mode/a", r#"{"mode":"IMPORT"}"#),
        (
            "POST",
            "/subjects/a/versions",
            r#"{"schema":"\"int\"","id":2147483647}"#,
        ),
        ("POST", "/subjects/:.c:a/versions", "<int>"),
    ] {
        assert_eq!(rig.ask_as(&rights, (method, address), body), Err(40301));
        rig.ask(method, address, body).unwrap();
    }
    rig.ask_as(&rights, ("POST", "/subjects/:.c:b/versions"), "<long>")
        .unwrap();
}

#[test]
fn a_schema_without_its_rules_gets_another_id() {
    let mut rig = Rig::default();
    let ruled = r#"{"schema":"\"int\"","ruleSet":{"domainRules":[]}}"#;
    rig.ask("POST", "/subjects/a/versions", ruled).unwrap();
    rig.ask("DELETE", "/subjects/a", "").unwrap();
    assert_eq!(
        rig.ask("POST", "/subjects/a/versions", "<int>").unwrap()["id"],
        2
    );
    rig.ask("PUT", "/mode/b", r#"{"mode":"IMPORT"}"#).unwrap();
    let bare = r#"{"schema":"\"int\"","id":1}"#;
    assert_eq!(rig.ask("POST", "/subjects/b/versions", bare), Err(42205));
}

#[test]
fn the_cache_counts_the_name_of_a_context() {
    let mut rig = Rig::default();
    let address = format!("/compatibility/subjects/:.{}:a/versions", "c".repeat(5_000));
    rig.ask("POST", &address, "<int>").unwrap();
    assert!(rig.registry.cache.borrow().bytes > 5_000);
}

fn topic_with(value: (Depth, Strategy)) -> [CheckedTopic; 1] {
    [CheckedTopic {
        id: TopicId::from_bytes([1; 16]),
        name: "t".to_owned(),
        rule: Rule {
            key: (Depth::None, value.1),
            value,
        },
    }]
}

#[test]
fn a_second_table_parses_nothing_to_find_record_names() {
    let mut rig = Rig::default();
    let record = json!({ "schema": r#"{"type":"record","name":"R","fields":[]}"# });
    rig.ask("POST", "/subjects/R/versions", &record.to_string())
        .unwrap();
    let topics = topic_with((Depth::Id, Strategy::Record));
    drop(rig.registry.table(&topics));
    rig.registry.cache.take();
    assert_eq!(
        rig.registry.table(&topics)[&topics[0].id]
            .value
            .schemas
            .len(),
        1
    );
    assert_eq!(rig.registry.cache.borrow().bytes, 0);
}

#[test]
fn imports_count_towards_the_bounds_of_a_list_and_of_the_programs() {
    let mut rig = Rig::default();
    // The registry would drop the comment, so another one writes the records.
    let mut write = |subject: &str, id: u32, schema: String, references: Value| {
        let key = json!({ "keytype": "SCHEMA", "subject": subject, "version": id, "magic": 1 });
        let value = json!({ "subject": subject, "version": id, "id": id, "schemaType": "PROTOBUF", "schema": schema, "references": references });
        rig.write((key.to_string().into(), Some(value.to_string())));
    };
    write(
        "big",
        1,
        format!("//{}\nmessage B {{}}", "a".repeat(1 << 20)),
        json!([]),
    );
    for id in 2..35 {
        let references = json!([{ "name": "big", "subject": "big", "version": 1 }]);
        write(
            "t-value",
            id,
            format!(r#"import "big"; message M{id} {{}}"#),
            references,
        );
    }
    let list = "/schemas?subjectPrefix=t-&format=serialized";
    assert_eq!(rig.ask("GET", list, "").err(), Some(42209));
    let topics = topic_with((Depth::Full, Strategy::Topic));
    let table = rig.registry.table(&topics);
    let schemas = &table[&topics[0].id].value.schemas;
    let with_program = schemas.iter().filter(|known| known.program.is_some());
    assert_eq!((schemas.len(), with_program.count()), (33, 16));
}

#[test]
fn after_a_loss_no_id_is_chosen_until_an_operator_accepts_it() {
    let mut rig = Rig::default();
    rig.ask("POST", "/subjects/a/versions", "<int>").unwrap();
    rig.ask("POST", "/subjects/b/versions", "<long>").unwrap();
    rig.log.clear();
    rig.registry.begin_anew(2);
    let open = r#"{"mode":"READWRITE"}"#;
    for address in ["/mode", "/mode/c?force=true"] {
        rig.ask("PUT", address, open).unwrap();
        assert_eq!(
            rig.ask("POST", "/subjects/c/versions", "<float>"),
            Err(42205)
        );
    }
    rig.ask("PUT", "/mode?force=true", r#"{"mode":"IMPORT"}"#)
        .unwrap();
    rig.ask(
        "POST",
        "/subjects/a/versions",
        r#"{"schema":"\"int\"","id":1}"#,
    )
    .unwrap();
    assert!(rig.registry.open_loss().is_some());
    rig.ask("PUT", "/mode?force=true", open).unwrap();

    // Another broker has never seen the id 2.
    let after = |start| {
        let mut other = Rig::default();
        other.registry.begin_anew(start);
        rig.log.iter().for_each(|entry| other.write(entry.clone()));
        let answer = other.ask("POST", "/subjects/c/versions", "<float>");
        answer.map(|answer| answer["id"].clone())
    };
    assert_eq!([after(2), after(3)], [Ok(json!(3)), Err(42205)]);
}

/// Each reads the ones before it.
const TYPES: [&str; 4] = ["int", "long", "float", "double"];

/// The registry as two maps and a counter.
#[derive(Default)]
struct Model {
    /// Subject and version, to type, id and whether it is soft-deleted.
    versions: BTreeMap<(u64, u64), (usize, u64, bool)>,
    unchecked: BTreeSet<u64>,
    highest: u64,
}

impl Model {
    fn of(&self, subject: u64) -> Vec<(u64, (usize, u64, bool))> {
        self.versions
            .range((subject, 0)..(subject + 1, 0))
            .map(|(place, version)| (place.1, *version))
            .collect()
    }

    fn register(&mut self, subject: u64, kind: usize) -> Result<Value, u32> {
        let all = self.of(subject);
        let live = || all.iter().rev().filter(|(_, version)| !version.2);
        if let Some((number, version)) = live().find(|(_, version)| version.0 == kind) {
            return Ok(json!({ "id": version.1, "version": number }));
        }
        if !self.unchecked.contains(&subject)
            && live().next().is_some_and(|(_, version)| version.0 > kind)
        {
            return Err(409);
        }
        let id = self
            .versions
            .values()
            .find(|version| version.0 == kind)
            .map_or(self.highest + 1, |version| version.1);
        let number = all.last().map_or(1, |(number, _)| number + 1);
        self.highest = self.highest.max(id);
        self.versions.insert((subject, number), (kind, id, false));
        Ok(json!({ "id": id, "version": number }))
    }

    /// `codes` are those for a second soft deletion and for a permanent one that comes first.
    fn delete(
        &mut self,
        subject: u64,
        only: Option<u64>,
        address: &str,
        codes: [u32; 2],
    ) -> Result<Value, u32> {
        let mut doomed = self.of(subject);
        doomed.first().ok_or(40401_u32)?;
        doomed.retain(|(number, _)| only.is_none_or(|only| only == *number));
        doomed.first().ok_or(40402_u32)?;
        let is_permanent = address.ends_with("true");
        if is_permanent != doomed.iter().all(|(_, version)| version.2) {
            return Err(codes[usize::from(is_permanent)]);
        }
        doomed.retain(|(_, version)| version.2 == is_permanent);
        for (number, (kind, id, _)) in &doomed {
            self.versions.remove(&(subject, *number));
            self.versions
                .extend((!is_permanent).then_some(((subject, *number), (*kind, *id, true))));
        }
        if (only.is_none() || !is_permanent)
            && self.of(subject).iter().all(|(_, version)| version.2)
        {
            self.unchecked.remove(&subject);
        }
        Ok(only.map_or_else(
            || doomed.iter().map(|(number, _)| *number).collect(),
            Value::from,
        ))
    }

    fn listed(&self) -> Value {
        let row = |(place, version): (&(u64, u64), &(usize, u64, bool))| {
            let schema = json!(TYPES[version.0]).to_string();
            json!({ "subject": place.0.to_string(), "version": place.1, "id": version.1, "schema": schema, "deleted": version.2.then_some(true) })
        };
        self.versions.iter().map(row).collect()
    }
}

#[test]
fn random_requests_with_compactions_and_crashes_agree_with_a_model() {
    let steps = std::env::var_os("TEST_REGISTRY_STEPS");
    let steps: u64 = steps.map_or(20_000, |steps| steps.to_str().unwrap().parse().unwrap());
    let (mut rig, mut model, mut prng) = (Rig::default(), Model::default(), Prng::new(23));
    for step in 0..steps {
        let (subject, number, flag) = (prng.below(3), 1 + prng.below(4), prng.chance(1, 2));
        let (found, wanted) = match prng.below(21) {
            0..6 => {
                let kind = usize::try_from(number - 1).unwrap();
                (
                    rig.ask(
                        "POST",
                        &format!("/subjects/{subject}/versions"),
                        &format!("<{}>", TYPES[kind]),
                    ),
                    model.register(subject, kind),
                )
            }
            6..11 => {
                let address = format!("/subjects/{subject}/versions/{number}?permanent={flag}");
                (
                    rig.ask("DELETE", &address, ""),
                    model.delete(subject, Some(number), &address, [40406, 40407]),
                )
            }
            11..17 => {
                let address = format!("/subjects/{subject}?permanent={flag}");
                (
                    rig.ask("DELETE", &address, ""),
                    model.delete(subject, None, &address, [40404, 40405]),
                )
            }
            17 => {
                model.unchecked.insert(subject);
                (
                    rig.ask(
                        "PUT",
                        &format!("/config/{subject}"),
                        r#"{"compatibility":"NONE"}"#,
                    ),
                    Ok(json!({})),
                )
            }
            18 => {
                let kind = usize::try_from(number - 1).unwrap();
                let address = format!("/subjects/{subject}/versions");
                rig.crash_in((&address, &format!("<{}>", TYPES[kind])), flag.into());
                flag.then(|| model.register(subject, kind));
                (
                    rig.ask("GET", "/schemas?deleted=true", ""),
                    Ok(model.listed()),
                )
            }
            _ => {
                rig.compact_and_restart();
                (
                    rig.ask("GET", "/schemas?deleted=true", ""),
                    Ok(model.listed()),
                )
            }
        };
        let [found, wanted] = [found, wanted].map(|answer| answer.unwrap_or_else(Value::from));
        assert!(
            contains(&found, &wanted),
            "step {step}: {found}, not {wanted}"
        );
    }
    assert!(
        model.highest > steps / 100,
        "schemas were removed and got new ids"
    );
}
