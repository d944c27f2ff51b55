//! The console's files.
//!
//! Owns: which paths are pages of the console, the files behind them.
//! Never: serves data that a client stored.
//! Invariants: links in the pages are relative, so that a proxy may put them below a path of its own.
//! Source: docs/design/gateway.md#console, ADR-0017.

use std::io::Read;

use flate2::read::GzDecoder;
use hyper::header::{CACHE_CONTROL, CONTENT_ENCODING, CONTENT_SECURITY_POLICY, ETAG, VARY};

use crate::answer::Answer;

/// A file as `build.rs` packed it.
struct File {
    path: &'static str,
    tag: &'static str,
    packed: &'static [u8],
}

const FILES: &[File] = include!(concat!(env!("OUT_DIR"), "/console.rs"));

/// Identifies the sources of the files, so that a page opened before an upgrade detects the new
/// version.
pub(crate) const SOURCE: &str = include_str!("../../console/dist/SOURCE");

const INDEX: &str = "/index.html";
/// The base URL marker in the index page.
const BASE: &str = "<base href=\"./\">";

/// Scripts and styles of the console only; nothing from elsewhere, nothing inline.
const POLICY: &str = "default-src 'none'; script-src 'self'; style-src 'self'; img-src 'self'; connect-src 'self'; \
     base-uri 'self'; form-action 'none'; frame-ancestors 'none'";

/// The relevant request headers of a browser.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Browser<'a> {
    /// `Accept-Encoding`.
    pub(crate) takes: &'a str,
    /// `If-None-Match`.
    pub(crate) has: &'a str,
}

/// A file of that path.
pub(crate) fn file(path: &str, browser: Browser<'_>) -> Option<Answer> {
    let file = FILES
        .iter()
        .find(|file| file.path == path && path != INDEX)?;
    if browser
        .has
        .split(',')
        .any(|tag| tag.trim().trim_start_matches("W/") == file.tag)
    {
        return Some(cached(Answer::empty().with_status(304), file.tag));
    }
    let form = form(file.path);
    let answer = match browser.takes.contains("gzip") {
        true => Answer::new(form, file.packed).with_header(CONTENT_ENCODING, "gzip"),
        false => Answer::new(form, unpack(file)),
    };
    Some(cached(
        answer.with_header(VARY, "accept-encoding"),
        file.tag,
    ))
}

/// The page for an address of the console: the same for all, its script looks at the address.
pub(crate) fn page(path: &str) -> Answer {
    let index = FILES.iter().find(|file| file.path == INDEX);
    let index = index.map_or_else(Vec::new, unpack);
    let index = String::from_utf8_lossy(&index);
    let depth = path.trim_start_matches('/').matches('/').count();
    let base = match depth {
        0 => "./".to_owned(),
        depth => "../".repeat(depth),
    };
    let index = index.replace(BASE, &format!("<base href=\"{base}\">"));
    Answer::new("text/html; charset=utf-8", index)
        .with_header(CONTENT_SECURITY_POLICY, POLICY)
        .with_header(CACHE_CONTROL, "no-cache")
}

fn cached(answer: Answer, tag: &'static str) -> Answer {
    answer
        .with_header(ETAG, tag)
        .with_header(CACHE_CONTROL, "no-cache")
}

fn form(path: &str) -> &'static str {
    match path.rsplit_once('.').map(|(_, ending)| ending) {
        Some("js") => "text/javascript; charset=utf-8",
        Some("css") => "text/css; charset=utf-8",
        Some("svg") => "image/svg+xml",
        Some("json") => "application/json",
        _ => "application/octet-stream",
    }
}

fn unpack(file: &File) -> Vec<u8> {
    let mut bytes = Vec::new();
    // Files compressed at build time are always valid.
    GzDecoder::new(file.packed).read_to_end(&mut bytes).ok();
    bytes
}

#[cfg(test)]
mod tests;
