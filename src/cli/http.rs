//! An HTTP client for verbs that the Kafka protocol does not cover.
//!
//! Owns: addresses, answers as data, problems as failures.
//! Never: tries again by itself; sends a password to another machine without TLS.
//! Invariants: a problem keeps its code, reason and remedy.
//! Source: docs/http.md#errors.

use std::io::{BufRead, BufReader};
use std::net::IpAddr;
use std::path::PathBuf;
use std::time::Duration;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use clap::Args;
use serde_json::Value;
use ureq::http::{HeaderValue, Method, Response, Uri};
use ureq::tls::{Certificate, ClientCert, PemItem, PrivateKey, RootCerts, TlsConfig, parse_pem};
use ureq::typestate::WithBody;
use ureq::{Agent, Body, RequestBuilder};

use super::context::Chosen;
use super::failure::{Failure, Kind};
use super::output::Format;
use super::{Credentials, read};

/// Timeout of a response that is not a stream.
const PATIENCE: Duration = Duration::from_secs(60);

/// Flags of every verb that asks over HTTP.
#[derive(Debug, Args)]
pub(crate) struct Asked {
    /// The broker's HTTP address; defaults to the context's.
    #[arg(long, env = "RAPIDMQ_HTTP", value_name = "URL")]
    http: Option<String>,
    /// Only read so that all verbs of one shell mean the same broker.
    #[arg(long, env = "RAPIDMQ_BOOTSTRAP", hide = true)]
    bootstrap: Option<String>,
    #[command(flatten)]
    credentials: Credentials,
    /// Context to use for this command.
    #[arg(long, env = "RAPIDMQ_CONTEXT", value_name = "NAME")]
    context: Option<String>,
    /// Output format.
    #[arg(long, value_enum, default_value_t = Format::Table)]
    pub(crate) output: Format,
}

/// A broker's HTTP side.
#[derive(Debug)]
pub(crate) struct Http {
    pub(crate) chosen: Chosen,
    address: String,
    agent: Agent,
    /// Marked as sensitive, so that `Debug` does not show it.
    authorization: Option<HeaderValue>,
}

impl Asked {
    /// The broker at `address`, with the credentials of the environment.
    ///
    /// # Errors
    /// As [`Self::open`].
    pub(crate) fn at(address: &str) -> Result<Http, Failure> {
        let command = Self::augment_args(clap::Command::new("rapidmq"));
        let given = command.try_get_matches_from(["rapidmq", &format!("--http={address}")]);
        let asked = given.and_then(|given| clap::FromArgMatches::from_arg_matches(&given));
        let asked: Self = asked.map_err(|error| Failure::new(Kind::Usage, error.to_string()))?;
        asked.open()
    }

    /// The value of `--http`.
    pub(crate) fn address(&self) -> Option<&str> {
        self.http.as_deref()
    }

    /// # Errors
    /// There is no such context, or the credentials cannot be used.
    pub(crate) fn open(&self) -> Result<Http, Failure> {
        let chosen = Chosen::of(self.context.as_deref())?;
        // An address on the command line gets none of a context's credentials.
        let given = self
            .http
            .clone()
            .or_else(|| self.bootstrap.as_deref().map(super::context::http_of));
        let known = given.is_none().then_some(&chosen.context);
        let access = self.credentials.access(("rapidmq-cli", PATIENCE), known)?;
        let authority = self
            .credentials
            .authority
            .as_ref()
            .or(known.and_then(|known| known.authority.as_ref()));
        let address = given.as_ref().unwrap_or(&chosen.context.http);
        if address.is_empty() {
            return Err(Failure::new(Kind::Usage, "the broker's HTTP address is not known")
                .why("the context or RAPIDMQ_BOOTSTRAP names only a Kafka port, and not the default one")
                .fix("add --http HOST:PORT, here or to the context"));
        }
        let (scheme, place) = address.split_once("://").unwrap_or(("http", address));
        let scheme = if authority.is_some() { "https" } else { scheme };
        let address = format!("{scheme}://{}", place.trim_end_matches('/'));
        let tls = tls_config(authority, self.credentials.identity.as_ref())?;
        let mut config = Agent::config_builder()
            .http_status_as_error(false)
            .tls_config(tls);
        if access.login.is_some() && scheme != "https" {
            require_loopback(&address)?;
            config = config.proxy(None);
        }
        let authorization = access.login.and_then(|login| {
            let pair = [login.user.as_bytes(), b":", login.password.as_bytes()].concat();
            let mut value =
                HeaderValue::try_from(format!("Basic {}", STANDARD.encode(pair))).ok()?;
            value.set_sensitive(true);
            Some(value)
        });
        Ok(Http {
            chosen,
            address,
            agent: config.build().into(),
            authorization,
        })
    }

    /// As [`Self::open`], for a request whose body holds a password or a key.
    ///
    /// # Errors
    /// Also if the body would cross the network without TLS.
    pub(crate) fn open_for_secrets(&self) -> Result<Http, Failure> {
        let mut http = self.open()?;
        if !http.address.starts_with("https://") {
            require_loopback(&http.address)?;
            http.agent = Agent::config_builder()
                .http_status_as_error(false)
                .proxy(None)
                .build()
                .into();
        }
        Ok(http)
    }
}

fn require_loopback(address: &str) -> Result<(), Failure> {
    let uri = address.parse::<Uri>().unwrap_or_default();
    let host = uri.host().unwrap_or_default().trim_matches(['[', ']']);
    if host == "localhost" || host.parse::<IpAddr>().is_ok_and(|ip| ip.is_loopback()) {
        return Ok(());
    }
    Err(Failure::new(
        Kind::Usage,
        format!("a password is not sent to {address} without TLS"),
    )
    .why("others on the network could read it")
    .fix(
        "use https://, with --authority FILE if the system does not trust the broker's certificate",
    ))
}

/// Trusts `authority`, or else the authorities of the system.
fn tls_config(
    authority: Option<&PathBuf>,
    identity: Option<&PathBuf>,
) -> Result<TlsConfig, Failure> {
    let authority = authority.map(read).transpose()?;
    let roots = authority.map_or(RootCerts::PlatformVerifier, |pem| certificates(&pem).into());
    let identity = identity.map(read).transpose()?;
    let identity = identity.map(|pem| {
        PrivateKey::from_pem(&pem).map(|key| ClientCert::new_with_certs(&certificates(&pem), key))
    });
    let identity = identity
        .transpose()
        .map_err(|error| Failure::new(Kind::Usage, "TLS cannot be used").why(error.to_string()))?;
    let config = TlsConfig::builder().root_certs(roots).client_cert(identity);
    Ok(config
        .unversioned_rustls_crypto_provider(tls::provider())
        .build())
}

fn certificates(pem: &[u8]) -> Vec<Certificate<'static>> {
    let found = parse_pem(pem).filter_map(|item| match item {
        Ok(PemItem::Certificate(certificate)) => Some(certificate),
        _ => None,
    });
    found.collect()
}

impl Http {
    /// Asks for a path and its query.
    ///
    /// # Errors
    /// The broker refused the request or cannot be reached.
    pub(crate) fn get(&self, path: &str) -> Result<Value, Failure> {
        let request = self
            .logged_in(self.agent.get(self.url(path)))
            .config()
            .timeout_global(Some(PATIENCE))
            .build();
        self.read(request.header("accept", "application/json").call())
    }

    /// Sends a POST request.
    ///
    /// # Errors
    /// As [`Self::get`].
    pub(crate) fn post(&self, path: &str, body: &Value) -> Result<Value, Failure> {
        self.send(self.agent.post(self.url(path)), body)
    }

    /// Sends a PUT request.
    ///
    /// # Errors
    /// As [`Self::get`].
    pub(crate) fn put(&self, path: &str, body: &Value) -> Result<Value, Failure> {
        self.send(self.agent.put(self.url(path)), body)
    }

    fn send(&self, request: RequestBuilder<WithBody>, body: &Value) -> Result<Value, Failure> {
        let request = self
            .logged_in(request)
            .config()
            .timeout_global(Some(PATIENCE))
            .build();
        self.read(
            request
                .header("content-type", "application/json")
                .send(body.to_string()),
        )
    }

    /// Sends a PATCH request.
    ///
    /// # Errors
    /// As [`Self::get`].
    pub(crate) fn patch(&self, path: &str, body: &Value) -> Result<Value, Failure> {
        let request = self.logged_in(self.agent.patch(self.url(path))).config();
        let request = request.timeout_global(Some(PATIENCE)).build();
        self.read(request.send(body.to_string()))
    }

    /// As [`Self::post`], from one broker to another: with a shorter timeout, and without a proxy.
    ///
    /// # Errors
    /// As [`Self::get`].
    pub(crate) fn post_within(
        &self,
        path: &str,
        body: &Value,
        timeout: Duration,
    ) -> Result<Value, Failure> {
        let request = self.logged_in(self.agent.post(self.url(path))).config();
        let request = request.proxy(None).timeout_global(Some(timeout)).build();
        self.read(
            request
                .header("content-type", "application/json")
                .send(body.to_string()),
        )
    }

    /// The status and the answer of a health probe. It sends no password.
    ///
    /// # Errors
    /// The broker cannot be reached.
    pub(crate) fn probe(&self, path: &str, timeout: Duration) -> Result<(u16, Value), Failure> {
        let request = self.agent.get(self.url(path)).config().max_redirects(0);
        let request = request.proxy(None).timeout_global(Some(timeout)).build();
        let answer = request.header("accept", "application/json").call();
        let mut answer = answer.map_err(|error| self.unreachable(&error))?;
        let text = answer.body_mut().read_to_string().unwrap_or_default();
        Ok((
            answer.status().as_u16(),
            serde_json::from_str(&text).unwrap_or_default(),
        ))
    }

    /// Deletes what is at a path.
    ///
    /// # Errors
    /// As [`Self::get`].
    pub(crate) fn delete(&self, path: &str) -> Result<Value, Failure> {
        let request = self.logged_in(self.agent.delete(self.url(path))).config();
        self.read(request.timeout_global(Some(PATIENCE)).build().call())
    }

    /// Puts these bytes at a path, or deletes what is there, under the condition in a header.
    ///
    /// # Errors
    /// As [`Self::get`].
    pub(crate) fn replace(
        &self,
        path: &str,
        bytes: Option<&[u8]>,
        condition: Option<(&str, String)>,
    ) -> Result<Value, Failure> {
        let mut request = self.logged_in(match bytes {
            Some(_) => self.agent.put(self.url(path)),
            None => self.agent.delete(self.url(path)).force_send_body(),
        });
        if let Some((name, value)) = condition {
            request = request.header(name, value);
        }
        let request = request.config().timeout_global(Some(PATIENCE)).build();
        self.read(request.send(bytes.unwrap_or_default()))
    }

    /// Follows a stream of events: its name and its data; `false` ends it.
    ///
    /// # Errors
    /// As [`Self::get`], or the stream broke off.
    pub(crate) fn follow(
        &self,
        path: &str,
        mut take: impl FnMut(&str, Value) -> Result<bool, Failure>,
    ) -> Result<(), Failure> {
        let request = self
            .logged_in(self.agent.get(self.url(path)))
            .header("accept", "text/event-stream");
        let answer = request.call().map_err(|error| self.unreachable(&error))?;
        if !answer.status().is_success() {
            return self.read(Ok(answer)).map(drop);
        }
        let mut name = String::new();
        for line in BufReader::new(answer.into_body().into_reader()).lines() {
            let line = line?;
            if let Some(event) = line.strip_prefix("event: ") {
                event.clone_into(&mut name);
            } else if let Some(data) = line.strip_prefix("data: ") {
                let data = serde_json::from_str(data).unwrap_or_default();
                if !take(&name, data)? {
                    return Ok(());
                }
            } else if line.is_empty() {
                name.clear();
            }
        }
        Ok(())
    }

    /// Sends a request without a body, and returns an answer of up to `bytes_max` bytes as it is.
    ///
    /// # Errors
    /// As [`Self::get`].
    pub(crate) fn download(
        &self,
        method: &Method,
        path: &str,
        bytes_max: u64,
    ) -> Result<Vec<u8>, Failure> {
        let (url, patience) = (self.url(path), Some(PATIENCE));
        let answer = match *method {
            Method::POST => self
                .logged_in(self.agent.post(url))
                .config()
                .timeout_global(patience)
                .build()
                .send_empty(),
            _ => self
                .logged_in(self.agent.get(url))
                .config()
                .timeout_global(patience)
                .build()
                .call(),
        };
        let answer = answer.map_err(|error| self.unreachable(&error))?;
        if !answer.status().is_success() {
            let unexpected = Failure::new(
                Kind::Failed,
                format!("{} answered {}", self.address, answer.status()),
            );
            return self.read(Ok(answer)).and(Err(unexpected));
        }
        let body = answer
            .into_body()
            .into_with_config()
            .limit(bytes_max)
            .read_to_vec();
        body.map_err(|error| self.unreachable(&error))
    }

    fn logged_in<B>(&self, request: RequestBuilder<B>) -> RequestBuilder<B> {
        match &self.authorization {
            Some(value) => request.header("authorization", value),
            None => request,
        }
    }

    fn url(&self, path: &str) -> String {
        format!("{}/{path}", self.address)
    }

    fn unreachable(&self, error: &ureq::Error) -> Failure {
        Failure::new(
            Kind::Unavailable,
            format!("{} does not answer", self.address),
        )
        .why(error.to_string())
        .fix("is the broker running? --http URL or a context says where it answers HTTP, and --authority FILE who signed its certificate")
    }

    fn read(&self, answer: Result<Response<Body>, ureq::Error>) -> Result<Value, Failure> {
        let mut answer = answer.map_err(|error| self.unreachable(&error))?;
        let status = answer.status().as_u16();
        let text = answer.body_mut().read_to_string();
        let text = text.map_err(|error| self.unreachable(&error))?;
        let value: Value = serde_json::from_str(&text).unwrap_or_default();
        if status < 400 {
            return Ok(value);
        }
        let kind = match status {
            400 => Kind::Usage,
            404 => Kind::NotFound,
            401 | 403 => Kind::Denied,
            503 => Kind::Unavailable,
            504 => Kind::TimedOut,
            _ => Kind::Failed,
        };
        let field = |name: &str| value[name].as_str().unwrap_or_default();
        if field("code").is_empty() {
            let what = format!(
                "{} is not a RapidMQ broker: it answered {status}",
                self.address
            );
            return Err(Failure::new(kind, what));
        }
        let what = format!("[{}] {}", field("code"), field("detail"));
        Err(Failure::new(kind, what).why(field("why")).fix(field("fix")))
    }
}

/// `text` as a part of an address.
pub(crate) fn encoded(text: &str) -> String {
    let bytes = text.bytes().map(|byte| match byte {
        b'a'..=b'z' | b'A'..=b'Z' | b'0'..=b'9' | b'-' | b'.' | b'_' | b'~' => {
            char::from(byte).to_string()
        }
        byte => format!("%{byte:02X}"),
    });
    bytes.collect()
}
