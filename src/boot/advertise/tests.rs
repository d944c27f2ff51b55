//! Tests of the advertised address on different machines.

use std::net::{IpAddr, SocketAddr};

use super::{Advertiser, Discovery, Source, find};
use crate::config::Endpoint;

const ROUTES: &str = "Iface\tDestination\tGateway\tFlags\n\
                      eth0\t00000000\t0100000A\t0003\n\
                      eth1\t0000A8C0\t00000000\t0001\n";

fn advertised(configured: Option<&Endpoint>, bound: SocketAddr) -> (String, u16) {
    let discovery = Discovery {
        source: Source::Route,
        is_public: false,
    };
    let told = Advertiser::new(discovery).find(configured, bound).unwrap();
    (told.host, told.port)
}

fn ip(text: &str) -> IpAddr {
    text.parse().unwrap()
}

#[test]
fn the_listener_s_own_address_is_told_without_brackets() {
    for (bound, host) in [
        ("10.0.0.1:7", "10.0.0.1"),
        ("[::1]:7", "::1"),
        ("[::ffff:10.0.0.1]:7", "10.0.0.1"),
    ] {
        let bound: SocketAddr = bound.parse().unwrap();
        assert_eq!(advertised(None, bound), (host.to_owned(), 7));
    }
}

#[test]
fn what_is_configured_is_told_and_a_missing_port_is_the_listener_s() {
    let bound = SocketAddr::from(([0, 0, 0, 0], 7));
    for (text, port) in [("broker:9", 9), ("broker", 7), ("broker:0", 7)] {
        let configured = Endpoint::parse(text).unwrap();
        assert_eq!(
            advertised(Some(&configured), bound),
            ("broker".to_owned(), port)
        );
    }
}

#[test]
fn a_listener_on_every_interface_is_never_told_as_such() {
    for bound in ["0.0.0.0:7", "[::]:7"] {
        let (host, port) = advertised(None, bound.parse().unwrap());
        assert!(!ip(&host).is_unspecified(), "{host}");
        assert_eq!(port, 7);
    }
}

#[test]
fn the_address_on_the_default_route_comes_first_then_any_network_then_ipv6() {
    let towards = |reachable: &'static [(&str, &str)]| {
        move |target: IpAddr| {
            let found = reachable.iter().find(|(to, _)| ip(to) == target);
            found.map(|(_, own)| ip(own))
        }
    };
    let all = towards(&[("192.0.2.1", "10.0.0.5"), ("192.168.0.1", "192.168.0.5")]);
    assert_eq!(find(ip("0.0.0.0"), ROUTES, all).0, ip("10.0.0.5"));
    let network = towards(&[
        ("192.168.0.1", "192.168.0.5"),
        ("2001:db8::1", "2001:db8::5"),
    ]);
    assert_eq!(find(ip("::"), ROUTES, network).0, ip("192.168.0.5"));
    let ipv6 = towards(&[("2001:db8::1", "2001:db8::5")]);
    assert_eq!(find(ip("::"), "", ipv6).0, ip("2001:db8::5"));
    assert_eq!(
        find(ip("0.0.0.0"), "", ipv6).0,
        ip("127.0.0.1"),
        "nobody listens there"
    );
}
