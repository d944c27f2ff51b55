//! Host and origin checks of requests.
//!
//! Owns: bounds of a request, names under which the broker may be asked, requests that a page of another site sends.
//! Never: lets a browser do something for a page that is not the broker's own.
//! Invariants: these checks run before anything else sees the request.
//! Source: docs/design/gateway.md#http; Fetch Metadata (W3C); CVE-2018-5702 shows what a rebound name can do.

use std::net::IpAddr;

use api::Problem;
use api::problem::{FOREIGN_HOST, FOREIGN_PAGE, HEAD_TOO_LARGE};
use hyper::body::Body;
use hyper::header::{HOST, HeaderMap, HeaderName, ORIGIN, UPGRADE};
use hyper::{Method, Request};
use model::limits::http::HEAD_BYTES_MAX;

/// Whether `request` may go on; `is_own` knows names of brokers besides addresses and `localhost`.
///
/// # Errors
/// Why not.
pub(crate) fn check<B: Body>(
    request: &Request<B>,
    is_own: impl Fn(&str) -> bool,
) -> Result<(), Problem> {
    check_size(request)?;
    let headers = request.headers();
    let hosts = headers.get_all(HOST).iter();
    let named = hosts.map(|host| host.to_str().unwrap_or("?"));
    let in_address = request.uri().authority().map(|host| host.as_str());
    for host in named.chain(in_address) {
        check_host(host, &is_own)?;
    }
    match *request.method() {
        // A read costs core time even if the foreign page cannot see the response.
        Method::GET | Method::HEAD | Method::OPTIONS
            if !request.uri().path().starts_with("/v1") =>
        {
            Ok(())
        }
        _ => check_page(headers),
    }
}

fn check_size<B: Body>(request: &Request<B>) -> Result<(), Problem> {
    let headers = request.headers().iter();
    let headers: usize = headers
        .map(|(name, value)| name.as_str().len() + value.len())
        .sum();
    let address = request.uri().path_and_query();
    let head = headers + address.map_or(0, |address| address.as_str().len());
    if head > HEAD_BYTES_MAX {
        let detail = format!("{head} bytes, at most {HEAD_BYTES_MAX} are read");
        return Err(Problem::new(HEAD_TOO_LARGE, detail));
    }
    Ok(())
}

/// Prevents DNS rebinding. The attacker's name appears in the request; IP addresses cannot be
/// rebound.
fn check_host(host: &str, is_own: impl Fn(&str) -> bool) -> Result<(), Problem> {
    let name = without_port(host);
    let is_known =
        name.parse::<IpAddr>().is_ok() || name.eq_ignore_ascii_case("localhost") || is_own(name);
    match is_known {
        true => Ok(()),
        false => Err(Problem::new(
            FOREIGN_HOST,
            format!("the request is for `{host}`"),
        )),
    }
}

/// The host of `host:port`, without the brackets of an IPv6 address and the dot that ends a full name.
fn without_port(host: &str) -> &str {
    if let Some((address, _)) = host.strip_prefix('[').and_then(|host| host.split_once(']')) {
        return address;
    }
    let name = host.rsplit_once(':').map_or(host, |(name, _)| name);
    name.strip_suffix('.').unwrap_or(name)
}

/// Whether a browser sent the request.
pub(crate) fn is_from_browser(headers: &HeaderMap) -> bool {
    headers.contains_key("sec-fetch-site") || headers.contains_key(ORIGIN)
}

/// A browser attaches a cookie by itself, so a change with a cookie must say which page asks for it.
///
/// # Errors
/// The request does not name its origin.
pub(crate) fn check_cookie<B>(request: &Request<B>) -> Result<(), Problem> {
    let is_harmless = request.method().is_safe() && !request.headers().contains_key(UPGRADE);
    match is_harmless || is_from_browser(request.headers()) {
        true => Ok(()),
        false => Err(Problem::new(
            FOREIGN_PAGE,
            "a change with a session cookie needs an Origin header",
        )),
    }
}

/// Checks the origin. Browsers send it; a client without one is not a browser.
fn check_page(headers: &HeaderMap) -> Result<(), Problem> {
    let text = |name: HeaderName| headers.get(name).map(|value| value.to_str().unwrap_or("?"));
    let origin = text(ORIGIN);
    let is_own = match text(HeaderName::from_static("sec-fetch-site")) {
        Some(site) => matches!(site, "same-origin" | "none"),
        None => origin.is_none_or(|origin| {
            let host = origin.split_once("://").map(|(_, host)| host);
            host.is_some() && host == text(HOST)
        }),
    };
    match is_own {
        true => Ok(()),
        false => Err(Problem::new(
            FOREIGN_PAGE,
            format!("the page is from {}", origin.unwrap_or("another site")),
        )),
    }
}

#[cfg(test)]
mod tests;
