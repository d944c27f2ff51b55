//! Tests of cross-site browser requests and of requests from programs.
//!
//! Owns: hosts, origins, sizes.
//! Never: part of the product.
//! Invariants: no socket is opened.
//! Source: docs/design/gateway.md#http.

use hyper::Request;

use super::check;

fn judge(method: &str, address: &str, headers: &[(&str, &str)]) -> Result<(), &'static str> {
    let mut request = Request::builder().method(method).uri(address);
    for (name, value) in headers {
        request = request.header(*name, *value);
    }
    let request = request.body(String::new()).unwrap();
    check(&request, |name| name == "broker-1.example").map_err(|problem| problem.kind.code)
}

#[test]
fn only_addresses_and_own_names_are_hosts() {
    for host in [
        "127.0.0.1:9494",
        "127.0.0.1",
        "[::1]:9494",
        "[::1]",
        "localhost:9494",
        "LOCALHOST",
        "localhost.:9494",
        "broker-1.example:9494",
    ] {
        assert_eq!(judge("GET", "/", &[("host", host)]), Ok(()), "{host}");
    }
    for host in [
        "evil.example",
        "evil.example:9494",
        "localhost.evil.example",
        "127.0.0.1.evil.example",
        "broker-1.example.evil.example",
        "[evil.example]:9494",
        "",
        "1:2:3",
    ] {
        assert_eq!(
            judge("GET", "/", &[("host", host)]),
            Err("RMQ-6001"),
            "{host}"
        );
    }
}

#[test]
fn a_second_host_or_one_in_the_address_does_not_help() {
    let both = [("host", "localhost"), ("host", "evil.example")];
    assert_eq!(judge("GET", "/", &both), Err("RMQ-6001"));
    let address = "http://evil.example/metrics";
    assert_eq!(judge("GET", address, &both[..1]), Err("RMQ-6001"));
}

#[test]
fn a_page_of_another_site_may_look_but_change_nothing() {
    let host = ("host", "localhost:9494");
    for (headers, outcome) in [
        (vec![host], Ok(())),
        (vec![host, ("sec-fetch-site", "same-origin")], Ok(())),
        (vec![host, ("sec-fetch-site", "none")], Ok(())),
        (vec![host, ("origin", "http://localhost:9494")], Ok(())),
        (
            vec![host, ("sec-fetch-site", "cross-site")],
            Err("RMQ-6002"),
        ),
        (vec![host, ("sec-fetch-site", "same-site")], Err("RMQ-6002")),
        (
            vec![host, ("origin", "http://evil.example")],
            Err("RMQ-6002"),
        ),
        (
            vec![host, ("origin", "http://localhost:3000")],
            Err("RMQ-6002"),
        ),
        (vec![host, ("origin", "null")], Err("RMQ-6002")),
    ] {
        assert_eq!(judge("POST", "/", &headers), outcome, "{headers:?}");
        assert_eq!(judge("GET", "/", &headers), Ok(()), "{headers:?}");
    }
}

#[test]
fn long_headers_are_refused() {
    let long = "a".repeat(16 * 1024);
    assert_eq!(judge("GET", "/", &[("cookie", &long)]), Err("RMQ-1006"));
}
