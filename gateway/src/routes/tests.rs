//! The documentation knows what is served.
//!
//! Owns: comparing `openapi.json` and `docs/http.md` with the tables.
//! Never: part of the product.
//! Invariants: no socket is opened.
//! Source: docs/design/gateway.md#http.

use std::collections::BTreeMap;

use api::access::Resource;
use api::problem::KINDS;
use serde_json::Value;

use super::ROUTES;
use crate::{health, openapi};

/// Paths for the console only, which are not part of the public API.
const OWN: [&str; 2] = ["/openapi.json", "/errors/{}"];

fn page() -> String {
    let path = concat!(env!("CARGO_MANIFEST_DIR"), "/../docs/http.md");
    std::fs::read_to_string(path).unwrap()
}

fn names(parameters: &Value, place: &str) -> Vec<String> {
    let all = parameters.as_array().into_iter().flatten();
    let of_place = all.filter(|one| one["in"] == place);
    of_place
        .map(|one| one["name"].as_str().unwrap().to_owned())
        .collect()
}

#[test]
fn the_document_for_programs_has_every_path_with_its_parameters_and_rights() {
    let document = openapi::parsed();
    let mut described = BTreeMap::new();
    let paths = document["paths"].as_object().unwrap().iter();
    for (path, methods) in paths.filter(|(path, _)| !registry::is_served(path)) {
        for (method, operation) in methods.as_object().unwrap() {
            let mut pattern = path.clone();
            for name in names(&operation["parameters"], "path") {
                pattern = pattern.replace(&format!("{{{name}}}"), "{}");
            }
            let parameters = names(&operation["parameters"], "query");
            let needs = operation["x-needs"].as_str().map(str::to_owned);
            described.insert((pattern, method.to_uppercase()), (parameters, needs));
        }
    }
    let served = ROUTES.iter().filter(|route| !OWN.contains(&route.path));
    let served = served.map(|route| {
        let parameters = route.parameters.iter().map(|name| (*name).to_owned());
        let key = (route.path.to_owned(), route.method.to_string());
        (key, (parameters.collect(), Some(route.needs.to_string())))
    });
    let probes =
        health::PROBES.map(|(path, _)| ((path.to_owned(), "GET".to_owned()), (Vec::new(), None)));
    assert_eq!(described, served.chain(probes).collect());
}

#[test]
fn the_document_has_each_path_of_the_registry_with_its_methods_and_rights() {
    let document = openapi::parsed();
    // Every path that the words of the registry can form. Contexts repeat them all.
    let words = "subjects schemas compatibility config mode contexts types guids ids schema versions referencedby 1";
    let (mut served, mut open) = (Vec::new(), vec![Vec::new()]);
    while let Some(path) = open.pop() {
        let methods = registry::methods(&path);
        let is_name = |at: usize| {
            let mut other = path.clone();
            other[at] = "1";
            path[at] != "1" && !registry::methods(&other).is_empty()
        };
        if !path.is_empty() && !methods.is_empty() && !(1..path.len()).any(is_name) {
            served.push(path.clone());
        }
        let is_known = path.len() < 2 || registry::is_served(path[0]) && path[0] != "contexts";
        if is_known && path.len() < 5 {
            open.extend(words.split(' ').map(|word| [&path[..], &[word]].concat()));
        }
    }
    let mut described = Vec::new();
    let paths = document["paths"].as_object().unwrap().iter();
    for (path, operations) in paths.filter(|(path, _)| registry::is_served(path)) {
        let parts = path.split('/').skip(1);
        let path = Vec::from_iter(parts.map(|part| if part.starts_with('{') { "1" } else { part }));
        let methods = registry::methods(&path);
        assert_eq!(methods.len(), operations.as_object().unwrap().len());
        for method in methods {
            let (path, query) = (&path[..], &[]);
            let request = registry::Request::parse(registry::Call {
                method,
                path,
                query,
            })
            .unwrap();
            let need = request.need().map(|(operation, resource)| match resource {
                Resource::Cluster => format!("{operation} cluster"),
                _ => format!("{operation} topic"),
            });
            let said = &operations[method.to_lowercase()]["x-needs"];
            assert_eq!(
                said,
                need.as_deref().unwrap_or("login"),
                "{method} {path:?}"
            );
        }
        described.push(path);
    }
    served.sort();
    described.sort();
    assert_eq!(described, served);
}

#[test]
fn every_path_is_documented_with_its_parameters() {
    let page = page();
    for route in ROUTES.iter().filter(|route| !OWN.contains(&route.path)) {
        let path = route
            .path
            .replacen("queues/{}/{}", "queues/TOPIC/GROUP", 1)
            .replacen("kv/{}/{}", "kv/NAME/KEY", 1)
            .replacen("{}", "NAME", 1)
            .replacen("members/{}", "members/USER", 1)
            .replacen("{}", "TOPIC", 1);
        let has_row = |line: &&str| {
            let (_, rest) = line.split_once(&format!("`{path}` | ")).unwrap_or_default();
            let is_method = line.starts_with("| `") || line.contains(route.method.as_str());
            let has = |name: &&str| rest.contains(&format!("`{name}`")) || *name == "dry_run";
            !rest.is_empty() && is_method && route.parameters.iter().all(has)
        };
        let found = page.lines().find(has_row);
        assert!(
            found.is_some(),
            "docs/http.md has no row for {} {path}",
            route.method
        );
    }
}

#[test]
fn every_code_is_documented_as_it_is() {
    let page = page();
    for kind in KINDS {
        let row = format!("| `{}` | {} | {} |\n", kind.code, kind.status, kind.title);
        assert!(page.contains(&row), "docs/http.md has no {row}");
    }
}
