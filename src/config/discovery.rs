//! Where the address to advertise comes from, and how to read each source.
//!
//! Owns: the keys `advertise.*`; the formats of a pod's hosts file and of the clouds' answers.
//! Never: reads a file or uses the network; `boot` does.
//! Invariants: a host that it returns is one that a client can connect to.
//! Source: docs/clouds.md#the-advertised-address.

#[cfg(test)]
mod tests;

use std::net::IpAddr;

use super::{Endpoint, Settings};

/// Values of `advertise.source`.
pub(crate) const SOURCES: &[&str] = &["auto", "route", "aws", "azure", "google"];

/// The chassis asset tag of Azure's machines. Their vendor name is that of any Hyper-V guest.
const AZURE_TAG: &str = "7783-7084-3265-9085-8269-3286-77";

/// A cloud with a metadata service.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Cloud {
    Aws,
    Azure,
    Google,
}

/// The key `advertise.source`.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) enum Source {
    #[default]
    Auto,
    Route,
    Cloud(Cloud),
}

/// How to find the address of a listener for which none is configured.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Discovery {
    pub(crate) source: Source,
    pub(crate) is_public: bool,
}

impl Discovery {
    pub(crate) fn of(settings: &Settings) -> Self {
        Self {
            source: match settings.text("advertise.source") {
                "route" => Source::Route,
                "aws" => Source::Cloud(Cloud::Aws),
                "azure" => Source::Cloud(Cloud::Azure),
                "google" => Source::Cloud(Cloud::Google),
                _ => Source::Auto,
            },
            is_public: settings.is_on("advertise.public"),
        }
    }
}

impl Cloud {
    /// The cloud that the firmware names; `field` reads one DMI field.
    pub(crate) fn of_firmware(field: impl Fn(&str) -> String) -> Option<Self> {
        let signs = [
            ("sys_vendor", "Amazon EC2", Self::Aws),
            // Older instance types run on Xen.
            ("bios_version", ".amazon", Self::Aws),
            ("chassis_asset_tag", AZURE_TAG, Self::Azure),
            ("product_name", "Google Compute Engine", Self::Google),
        ];
        signs
            .into_iter()
            .find_map(|(name, sign, cloud)| field(name).contains(sign).then_some(cloud))
    }

    pub(crate) fn name(self) -> &'static str {
        match self {
            Self::Aws => "AWS",
            Self::Azure => "Azure",
            Self::Google => "Google Cloud",
        }
    }
}

/// The address in a plain-text answer of a metadata service.
pub(crate) fn plain_address(answer: &str) -> Option<IpAddr> {
    let ip: IpAddr = answer.trim().parse().ok()?;
    is_usable(&ip.to_string()).then_some(ip)
}

/// The public address in the answer of Azure's `/metadata/loadbalancer`.
pub(crate) fn frontend_address(answer: &str) -> Option<IpAddr> {
    let answer: serde_json::Value = serde_json::from_str(answer).ok()?;
    let address = answer.pointer("/loadbalancer/publicIpAddresses/0/frontendIpAddress")?;
    plain_address(address.as_str()?)
}

/// The DNS name of the pod with address `own`. The kubelet writes it into `/etc/hosts` if the pod has a headless service.
pub(crate) fn pod_name(hosts: &str, own: IpAddr) -> Option<&str> {
    let entries = hosts.strip_prefix("# Kubernetes-managed hosts file.")?;
    entries.lines().find_map(|line| {
        let mut words = line.split_whitespace();
        let (address, name) = (words.next()?, words.next()?);
        let is_name =
            name.contains(".svc.") && Endpoint::parse(name).is_ok_and(|parsed| parsed.host == name);
        (address.parse() == Ok(own) && is_name && is_usable(name)).then_some(name)
    })
}

fn is_usable(host: &str) -> bool {
    let endpoint = Endpoint {
        host: host.to_owned(),
        port: None,
    };
    endpoint.check_reachable().is_ok() && !endpoint.is_local()
}
