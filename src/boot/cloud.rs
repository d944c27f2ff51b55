//! The machine's address, from the metadata service of its cloud.
//!
//! Owns: the requests to AWS, Azure and Google, and their bounds.
//! Never: sends a request unless `advertise.source` or `advertise.public` asks for it; uses a proxy or follows a redirect.
//! Invariants: a failed request ends the start, because any other address would mislead the clients.
//! Source: docs/clouds.md#the-advertised-address, ADR-0030.

use std::fs::read_to_string;
use std::net::IpAddr;
use std::time::Duration;

use ureq::http::{Response, StatusCode};
use ureq::{Agent, Body};

use crate::config::discovery::{Cloud, Discovery, Source, frontend_address, plain_address};

/// All three clouds answer at this link-local address.
const SERVICE: &str = "http://169.254.169.254";
/// Time for one request. A start makes two at most.
const REQUEST_MAX: Duration = Duration::from_secs(5);
/// Bytes of one answer. Azure's list of load-balancer rules is the longest.
const ANSWER_BYTES_MAX: u64 = 256 << 10;

/// Why the cloud gave no address.
#[derive(Debug, thiserror::Error)]
pub(crate) enum CloudError {
    #[error("advertise.public is set, but the firmware names none of AWS, Azure and Google Cloud")]
    Unknown,
    #[error("the request to the metadata service of {} failed: {source}", .cloud.name())]
    Request { cloud: Cloud, source: ureq::Error },
    #[error("the metadata service of {} names no {kind} address for this machine", .cloud.name())]
    NoAddress { cloud: Cloud, kind: &'static str },
}

impl CloudError {
    pub(crate) fn fix(&self) -> &'static str {
        match self {
            Self::Unknown => {
                "name the cloud in advertise.source, or the address in kafka-advertise"
            }
            Self::Request { .. } => {
                "check advertise.source, or name the address in kafka-advertise; a container on AWS needs a metadata hop limit of 2"
            }
            Self::NoAddress { .. } => {
                "give the machine such an address, or name one in kafka-advertise"
            }
        }
    }
}

/// The cloud that this machine's firmware names.
pub(crate) fn detect() -> Option<Cloud> {
    Cloud::of_firmware(|field| {
        read_to_string(format!("/sys/class/dmi/id/{field}")).unwrap_or_default()
    })
}

/// The address and the reason for it; `None` if the settings ask no cloud.
///
/// # Errors
/// The cloud is unknown, does not answer, or has no such address.
pub(super) fn address(discovery: Discovery) -> Result<Option<(IpAddr, String)>, CloudError> {
    let cloud = match discovery.source {
        Source::Cloud(cloud) => cloud,
        Source::Auto if discovery.is_public => detect().ok_or(CloudError::Unknown)?,
        Source::Auto | Source::Route => return Ok(None),
    };
    let config = Agent::config_builder()
        .proxy(None)
        .max_redirects(0)
        .max_idle_connections(0)
        .http_status_as_error(false)
        .timeout_global(Some(REQUEST_MAX));
    let service = Service {
        agent: config.build().into(),
        is_public: discovery.is_public,
    };
    let found = match cloud {
        Cloud::Aws => service.ask_aws(),
        Cloud::Azure => service.ask_azure(),
        Cloud::Google => service.ask_google(),
    };
    let kind = service.kind();
    let found = found.map_err(|source| CloudError::Request { cloud, source })?;
    let ip = found.ok_or(CloudError::NoAddress { cloud, kind })?;
    Ok(Some((
        ip,
        format!(
            "it is the {kind} address in the metadata of {}",
            cloud.name()
        ),
    )))
}

struct Service {
    agent: Agent,
    is_public: bool,
}

impl Service {
    fn kind(&self) -> &'static str {
        if self.is_public { "public" } else { "private" }
    }

    /// IMDSv2: every instance has it, and new ones have nothing else.
    fn ask_aws(&self) -> Result<Option<IpAddr>, ureq::Error> {
        let request = self.agent.put(format!("{SERVICE}/latest/api/token"));
        let token = text(
            request
                .header("X-aws-ec2-metadata-token-ttl-seconds", "60")
                .send("")?,
        )?;
        let field = if self.is_public {
            "public-ipv4"
        } else {
            "local-ipv4"
        };
        let answer = self.get(
            &format!("latest/meta-data/{field}"),
            ("X-aws-ec2-metadata-token", token.trim()),
        )?;
        Ok(plain_address(&answer))
    }

    fn ask_azure(&self) -> Result<Option<IpAddr>, ureq::Error> {
        let (header, kind) = (("Metadata", "true"), self.kind());
        let path = format!(
            "metadata/instance/network/interface/0/ipv4/ipAddress/0/{kind}IpAddress?api-version=2021-02-01&format=text"
        );
        let found = plain_address(&self.get(&path, header)?);
        if found.is_some() || !self.is_public {
            return Ok(found);
        }
        // A public address of the Standard SKU is listed only here, even without a load balancer.
        Ok(frontend_address(&self.get(
            "metadata/loadbalancer?api-version=2020-10-01",
            header,
        )?))
    }

    fn ask_google(&self) -> Result<Option<IpAddr>, ureq::Error> {
        let field = if self.is_public {
            "access-configs/0/external-ip"
        } else {
            "ip"
        };
        let path = format!("computeMetadata/v1/instance/network-interfaces/0/{field}");
        Ok(plain_address(
            &self.get(&path, ("Metadata-Flavor", "Google"))?,
        ))
    }

    fn get(&self, path: &str, (name, value): (&str, &str)) -> Result<String, ureq::Error> {
        text(
            self.agent
                .get(format!("{SERVICE}/{path}"))
                .header(name, value)
                .call()?,
        )
    }
}

/// The body; empty for a field that the machine does not have.
fn text(mut response: Response<Body>) -> Result<String, ureq::Error> {
    match response.status() {
        StatusCode::OK => response
            .body_mut()
            .with_config()
            .limit(ANSWER_BYTES_MAX)
            .read_to_string(),
        StatusCode::NOT_FOUND => Ok(String::new()),
        status => Err(ureq::Error::StatusCode(status.as_u16())),
    }
}
