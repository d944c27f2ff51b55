//! A small blocking Kafka client for the verbs of the command line.
//!
//! Owns: connections, version negotiation, request and response framing.
//! Never: batches in the background; retries, except through `failover`.
//! Invariants: one request in flight per connection.
//! Source: docs/design/kafka.md#codec.

mod failover;

use std::collections::BTreeMap;
use std::io::{self, Read, Write};
use std::net::{TcpStream, ToSocketAddrs};
use std::sync::Arc;
use std::time::{Duration, Instant};

use api::login::Mechanism;
use bytes::{Bytes, BytesMut};
use crypto::scram::{Client, Hash, ScramError};
use kafka_wire::metadata_request::{MetadataRequest, MetadataRequestTopic};
use kafka_wire::metadata_response::{
    MetadataResponse, MetadataResponseBroker, MetadataResponseTopic,
};
use kafka_wire::sasl_authenticate_request::SaslAuthenticateRequest;
use kafka_wire::sasl_authenticate_response::SaslAuthenticateResponse;
use kafka_wire::sasl_handshake_request::SaslHandshakeRequest;
use kafka_wire::{
    KafkaMessage, KafkaRequest, OutboundFrameLimits, RequestResponsePair, encode_request,
    response_header_version_for,
};
use kafka_wire_core::{ApiVersion, DecodeLimits, Decoder, KafkaDecode, StrBytes};

use super::failure::{Failure, Kind};
use super::{clock, wire_error};
use crate::config::Endpoint;
use crate::secrets;
pub(crate) use failover::Coordinated;

/// Bytes of one response that are accepted.
const RESPONSE_BYTES_MAX: usize = 128 * 1024 * 1024;
/// How long a broker may stay silent while another could be asked. A cluster replaces a silent leader in less.
const SILENCE: Duration = Duration::from_secs(5);

/// TLS and login settings for brokers.
#[derive(Clone, Debug)]
pub(crate) struct Access {
    /// The client id.
    pub(crate) client_id: &'static str,
    /// For connecting, and for every answer.
    pub(crate) timeout: Duration,
    /// TLS, if the brokers want it.
    pub(crate) tls: Option<Arc<tls::ClientConfig>>,
    /// The login, if the brokers require one.
    pub(crate) login: Option<Arc<Login>>,
}

/// Login credentials.
pub(crate) struct Login {
    /// The user name.
    pub(crate) user: String,
    /// The password.
    pub(crate) password: String,
    /// PLAIN, or one of the SCRAM mechanisms.
    pub(crate) mechanism: Mechanism,
}

impl std::fmt::Debug for Login {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Login")
            .field("user", &self.user)
            .finish_non_exhaustive()
    }
}

/// The transport.
pub(crate) enum Stream {
    Plain(TcpStream),
    Tls(Box<tls::StreamOwned<tls::ClientConnection, TcpStream>>),
}

impl Stream {
    fn socket(&self) -> &TcpStream {
        match self {
            Self::Plain(socket) => socket,
            Self::Tls(stream) => &stream.sock,
        }
    }
}

impl Read for Stream {
    fn read(&mut self, bytes: &mut [u8]) -> io::Result<usize> {
        match self {
            Self::Plain(stream) => stream.read(bytes),
            Self::Tls(stream) => stream.read(bytes),
        }
    }
}

impl Write for Stream {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        match self {
            Self::Plain(stream) => stream.write(bytes),
            Self::Tls(stream) => stream.write(bytes),
        }
    }

    fn flush(&mut self) -> io::Result<()> {
        match self {
            Self::Plain(stream) => stream.flush(),
            Self::Tls(stream) => stream.flush(),
        }
    }
}

/// One connection with its negotiated versions.
pub(crate) struct Connection {
    address: String,
    stream: Stream,
    correlation: i32,
    versions: BTreeMap<i16, (i16, i16)>,
    /// When an expiring login must be renewed.  spec: KIP-368
    renewal: Option<(Instant, Arc<Login>)>,
    client_id: &'static str,
    /// For the next request and its answer.
    timeout: Duration,
}

impl Connection {
    /// Connects and negotiates API versions.
    ///
    /// # Errors
    /// The broker cannot be reached or does not speak Kafka.
    pub(crate) fn open(address: &str, access: &Access) -> Result<Self, Failure> {
        let stream = connect(address, access.timeout)?;
        let stream = match &access.tls {
            Some(config) => encrypted(address, stream, config)?,
            None => Stream::Plain(stream),
        };
        let mut connection = Self {
            address: address.to_owned(),
            stream,
            correlation: 0,
            versions: BTreeMap::new(),
            renewal: None,
            client_id: access.client_id,
            timeout: access.timeout,
        };
        connection.negotiate().map_err(|failure| match &access.tls {
            None if failure.kind() == Kind::Unavailable => failure.fix(
                "check that this is the Kafka port of a broker, and whether it wants TLS: --authority FILE",
            ),
            _ => failure,
        })?;
        if let Some(login) = &access.login {
            connection.log_in(login)?;
        }
        Ok(connection)
    }

    /// The connection for requests that the caller frames itself.
    pub(crate) fn into_stream(self) -> Stream {
        self.stream
    }

    fn negotiate(&mut self) -> Result<(), Failure> {
        let mut request = kafka_wire::api_versions_request::ApiVersionsRequest::default();
        request.client_software_name = StrBytes::from("rapidmq");
        request.client_software_version = StrBytes::from(env!("CARGO_PKG_VERSION"));
        let response = self.call_at(&request, ApiVersion::new(3))?;
        wire_error::check(response.error_code, "asking for the broker's versions")?;
        let ranges = response.api_keys.iter();
        self.versions = ranges
            .map(|key| (key.api_key, (key.min_version, key.max_version)))
            .collect();
        Ok(())
    }

    fn log_in(&mut self, login: &Arc<Login>) -> Result<(), Failure> {
        let began = clock::now();
        let what = format!("logging in as {}", login.user);
        let mut handshake = SaslHandshakeRequest::default();
        handshake.mechanism = StrBytes::from(login.mechanism.name());
        let greeting = self.call(&handshake)?;
        let offered = Vec::from_iter(greeting.mechanisms.iter().map(StrBytes::as_str)).join(", ");
        let why = (!offered.is_empty()).then(|| format!("the broker offers {offered}"));
        wire_error::check_with(greeting.error_code, why.as_deref(), &what)?;
        let (proof, expected) = self.prove(login, &what)?;
        let welcome = self.say(proof, &what)?;
        let lifetime = u64::try_from(welcome.session_lifetime_ms)
            .ok()
            .filter(|ms| *ms > 0);
        let due = lifetime.and_then(|ms| began.checked_add(Duration::from_millis(ms / 2)));
        self.renewal = due.map(|due| (due, Arc::clone(login)));
        // Verify the server: only the real broker knows the user's credential.
        match welcome.auth_bytes == expected {
            true => Ok(()),
            false => Err(self.garbage("a login that it cannot check")),
        }
    }

    /// The last message of a login, and the answer that the broker must give to it.
    fn prove(&mut self, login: &Login, what: &str) -> Result<(Vec<u8>, Vec<u8>), Failure> {
        let hash = match login.mechanism {
            Mechanism::ScramSha256 => Hash::Sha256,
            Mechanism::ScramSha512 => Hash::Sha512,
            Mechanism::Plain => {
                return Ok((
                    format!("\0{}\0{}", login.user, login.password).into(),
                    Vec::new(),
                ));
            }
            Mechanism::OAuthBearer => {
                return Err(Failure::new(Kind::Usage, "OAUTHBEARER takes no password"));
            }
        };
        let client = Client::new(hash, &login.user, &secrets::random::<24>()?);
        let challenge = self.say(client.hello(), what)?.auth_bytes;
        let garbage = |error: ScramError| Failure::new(Kind::Failed, format!("{what}: {error}"));
        client
            .prove(&challenge, login.password.as_bytes())
            .map_err(garbage)
    }

    fn say(&mut self, token: Vec<u8>, what: &str) -> Result<SaslAuthenticateResponse, Failure> {
        let mut request = SaslAuthenticateRequest::default();
        request.auth_bytes = token.into();
        let response = self.call(&request)?;
        let why = response.error_message.as_ref().map(StrBytes::as_str);
        wire_error::check_with(response.error_code, why, what)?;
        Ok(response)
    }

    /// Sends a request at the highest version both sides speak and waits for its response.
    ///
    /// # Errors
    /// The broker does not offer the API, is gone, or answers garbage.
    pub(crate) fn call<R>(&mut self, request: &R) -> Result<R::Response, Failure>
    where
        R: RequestResponsePair,
    {
        let version = self.version_of::<R>()?;
        self.call_at(request, version)
    }

    /// The version `call` would use.
    ///
    /// # Errors
    /// There is no common version.
    pub(crate) fn version_of<R>(&self) -> Result<ApiVersion, Failure>
    where
        R: KafkaRequest,
    {
        let key = R::API_KEY.value();
        let (low, high) = self.versions.get(&key).copied().ok_or_else(|| {
            Failure::new(
                Kind::Failed,
                format!("the broker at {} does not offer {}", self.address, R::NAME),
            )
        })?;
        let ours = <R as KafkaMessage>::SUPPORTED_VERSIONS;
        let version = high.min(ours.max().value());
        if version < low.max(ours.min().value()) {
            let what = format!("no version of {} in common with {}", R::NAME, self.address);
            return Err(Failure::new(Kind::Failed, what));
        }
        Ok(ApiVersion::new(version))
    }

    /// As [`Self::call`], in this version.
    ///
    /// # Errors
    /// As [`Self::call`].
    pub(crate) fn call_at<R>(
        &mut self,
        request: &R,
        version: ApiVersion,
    ) -> Result<R::Response, Failure>
    where
        R: RequestResponsePair,
    {
        self.send(request, version)?;
        let body = self.receive::<R>(version)?;
        decode::<R>(body, version).map_err(|error| self.garbage(&error.to_string()))
    }

    /// Sends a request that has no response (a produce with acks=0).
    ///
    /// # Errors
    /// The broker is gone.
    pub(crate) fn send<R>(&mut self, request: &R, version: ApiVersion) -> Result<(), Failure>
    where
        R: KafkaRequest,
    {
        if let Some((_, login)) = self.renewal.take_if(|(due, _)| *due <= clock::now()) {
            self.log_in(&login)?;
        }
        self.correlation = self.correlation.wrapping_add(1);
        let mut frame = BytesMut::new();
        let client_id = Some(StrBytes::from(self.client_id));
        let limits = OutboundFrameLimits::new(model::limits::FRAME_BYTES_MAX);
        encode_request(
            &mut frame,
            self.correlation,
            client_id,
            request,
            version,
            limits,
        )
        .map_err(|error| {
            Failure::new(Kind::Failed, format!("request cannot be encoded: {error}"))
        })?;
        let socket = self.stream.socket();
        socket.set_read_timeout(Some(self.timeout))?;
        socket.set_write_timeout(Some(self.timeout))?;
        let written = self.stream.write_all(&frame);
        written
            .and_then(|()| self.stream.flush())
            .map_err(|error| self.lost(&error))
    }

    fn receive<R>(&mut self, version: ApiVersion) -> Result<Bytes, Failure>
    where
        R: KafkaRequest,
    {
        let mut prefix = [0; 4];
        self.stream
            .read_exact(&mut prefix)
            .map_err(|error| self.lost(&error))?;
        if &prefix == b"HTTP" {
            return Err(self.garbage("an HTTP response"));
        }
        let len = usize::try_from(i32::from_be_bytes(prefix)).unwrap_or(usize::MAX);
        if !(4..=RESPONSE_BYTES_MAX).contains(&len) {
            return Err(self.garbage(&format!("a response of {len} bytes")));
        }
        let mut body = vec![0; len];
        self.stream
            .read_exact(&mut body)
            .map_err(|error| self.lost(&error))?;
        let mut body = Bytes::from(body);
        let correlation = bytes::Buf::get_i32(&mut body);
        if correlation != self.correlation {
            return Err(self.garbage("a response to another request"));
        }
        let header = response_header_version_for::<R>(version)
            .map_err(|error| Failure::new(Kind::Failed, error.to_string()))?;
        // Version 1 of the response header adds a tagged section; ours and Kafka's is empty.
        if header >= 1 && bytes::Buf::try_get_u8(&mut body).is_err() {
            return Err(self.garbage("a response without its header"));
        }
        Ok(body)
    }

    fn lost(&self, error: &io::Error) -> Failure {
        // A late answer must not be taken for that of the next request.
        drop(self.stream.socket().shutdown(std::net::Shutdown::Both));
        let failure = Failure::from(io::Error::from(error.kind()));
        let what = match error.kind() {
            io::ErrorKind::UnexpectedEof => format!("{} closed the connection", self.address),
            _ => format!("the connection to {} failed: {error}", self.address),
        };
        if tls::is_certificate_refused(error) {
            return Failure::new(Kind::Denied, what)
                .fix("show a valid client certificate with --identity FILE; the broker's log says why it refused");
        }
        Failure::new(failure.kind(), what)
            .fix("check that the broker runs: rapidmq health; its log says why it closed. One that wants a login takes --as NAME and --password-file FILE")
    }

    fn garbage(&self, what: &str) -> Failure {
        Failure::new(Kind::Failed, format!("{} sent {what}", self.address))
            .fix("check that this is the Kafka port of a broker")
    }
}

fn decode<R: RequestResponsePair>(
    body: Bytes,
    version: ApiVersion,
) -> Result<R::Response, kafka_wire_core::DecodeError> {
    let mut limits = DecodeLimits::default();
    limits.max_bytes_bytes = RESPONSE_BYTES_MAX;
    let mut decoder = Decoder::new(body, limits)?;
    R::Response::decode(&mut decoder, version)
}

fn connect(address: &str, timeout: Duration) -> Result<TcpStream, Failure> {
    let unreachable = |error: &io::Error| {
        Failure::new(Kind::Unavailable, format!("no broker answers at {address}"))
            .why(error.to_string())
            .fix("start one with `rapidmq dev`, or name another with --bootstrap HOST:PORT")
    };
    let candidates = address.to_socket_addrs().map_err(|error| {
        Failure::new(Kind::Usage, format!("`{address}` is not HOST:PORT"))
            .why(error.to_string())
            .fix("for example --bootstrap 127.0.0.1:9092")
    })?;
    let mut last = io::Error::from(io::ErrorKind::NotFound);
    for candidate in candidates {
        match TcpStream::connect_timeout(&candidate, timeout) {
            Ok(stream) => {
                stream.set_nodelay(true)?;
                stream.set_read_timeout(Some(timeout))?;
                stream.set_write_timeout(Some(timeout))?;
                return Ok(stream);
            }
            Err(error) => last = error,
        }
    }
    Err(unreachable(&last))
}

fn encrypted(
    address: &str,
    stream: TcpStream,
    config: &Arc<tls::ClientConfig>,
) -> Result<Stream, Failure> {
    let host = address.rsplit_once(':').map_or(address, |(host, _)| host);
    let host = host
        .trim_start_matches('[')
        .trim_end_matches(']')
        .to_owned();
    let name = tls::ServerName::try_from(host.clone()).map_err(|error| {
        Failure::new(
            Kind::Usage,
            format!("`{host}` is not a valid certificate name"),
        )
        .why(error.to_string())
    })?;
    let connection = tls::ClientConnection::new(Arc::clone(config), name);
    let connection = connection.map_err(|error| Failure::new(Kind::Failed, error.to_string()))?;
    let mut stream = tls::StreamOwned::new(connection, stream);
    stream.conn.complete_io(&mut stream.sock).map_err(|error| {
        Failure::new(Kind::Unavailable, format!("no TLS with {address}"))
            .why(error.to_string())
            .fix(match error.kind() {
                io::ErrorKind::UnexpectedEof | io::ErrorKind::ConnectionReset => "this listener does not seem to speak TLS: leave --authority out, or name another port",
                _ => "check that --authority signed the broker's certificate, and that the certificate names this host",
            })
    })?;
    Ok(Stream::Tls(Box::new(stream)))
}

/// A cluster as the command line sees it: a bootstrap connection and one to each leader, opened on demand.
pub(crate) struct Cluster {
    bootstrap: Connection,
    leaders: BTreeMap<i32, Connection>,
    endpoints: BTreeMap<i32, String>,
    /// The leader of each partition in the last metadata.
    partitions: BTreeMap<(String, i32), i32>,
    /// The bootstrap addresses, then those that the brokers of a cluster advertise.
    addresses: Vec<String>,
    /// Whether the metadata has ever shown a second broker or replica.
    has_peers: bool,
    is_persisting: bool,
    sequences: failover::Sequences,
    access: Access,
}

impl Cluster {
    /// Connects to the first bootstrap address that answers.
    ///
    /// # Errors
    /// None answers.
    pub(crate) fn open(bootstrap: &str, access: Access) -> Result<Self, Failure> {
        let addresses: Vec<_> = bootstrap.split(',').map(str::trim).collect();
        Ok(Self {
            bootstrap: open_any(&addresses, &access)?,
            leaders: BTreeMap::new(),
            endpoints: BTreeMap::new(),
            partitions: BTreeMap::new(),
            addresses: addresses.into_iter().map(str::to_owned).collect(),
            has_peers: false,
            is_persisting: false,
            sequences: failover::Sequences::default(),
            access,
        })
    }

    /// The bootstrap connection: for everything that any broker answers.
    pub(crate) fn any(&mut self) -> &mut Connection {
        self.bootstrap.timeout = self.access.timeout;
        &mut self.bootstrap
    }

    /// Every known address, as a bootstrap list that outlives any one broker.
    pub(crate) fn addresses(&self) -> String {
        self.addresses.join(",")
    }

    /// Asks for metadata; `None` for all topics.
    ///
    /// # Errors
    /// The broker is gone.
    pub(crate) fn metadata(
        &mut self,
        topics: Option<&[&str]>,
        creates: Creates,
    ) -> Result<MetadataResponse, Failure> {
        let mut request = MetadataRequest::default();
        request.allow_auto_topic_creation = creates == Creates::Missing;
        request.topics = topics.map(|names| names.iter().map(|name| named(name)).collect());
        let response = self.any().call(&request)?;
        self.has_peers |= response.brokers.len() > 1;
        for topic in &response.topics {
            let name = topic.name.as_deref().unwrap_or_default();
            for partition in &topic.partitions {
                self.has_peers |= partition.replica_nodes.len() > 1;
                self.partitions.insert(
                    (name.to_owned(), partition.partition_index),
                    partition.leader_id,
                );
            }
        }
        for broker in &response.brokers {
            let address = endpoint(broker);
            if self.has_peers && !self.addresses.contains(&address) {
                self.addresses.push(address.clone());
            }
            self.endpoints.insert(broker.node_id, address);
        }
        Ok(response)
    }

    /// One topic's metadata; a missing one is an error unless it may be created.
    ///
    /// # Errors
    /// The topic does not exist or has no leader.
    pub(crate) fn topic(
        &mut self,
        name: &str,
        creates: Creates,
    ) -> Result<MetadataResponseTopic, Failure> {
        let mut tries = 0;
        loop {
            let mut response = self.persist(|cluster| cluster.metadata(Some(&[name]), creates))?;
            let topic = response.topics.pop().ok_or_else(|| {
                Failure::new(
                    Kind::Failed,
                    format!("the broker left topic `{name}` out of its answer"),
                )
            })?;
            // A topic that is just being created answers "unknown" or "no leader" for a moment.
            let is_transient = matches!(topic.error_code, 3 | 5) && creates == Creates::Missing;
            if !is_transient || tries == 20 {
                wire_error::check(topic.error_code, &format!("looking up topic `{name}`"))?;
                return Ok(topic);
            }
            tries += 1;
            if self.has_peers {
                clock::pause(SILENCE / 50);
            }
        }
    }

    /// A connection to a broker by id.
    ///
    /// # Errors
    /// The broker is unknown or cannot be reached.
    pub(crate) fn broker(&mut self, id: i32) -> Result<&mut Connection, Failure> {
        if !self.leaders.contains_key(&id) {
            let address = self.endpoints.get(&id).cloned().ok_or_else(|| {
                Failure::new(
                    Kind::Unavailable,
                    format!("broker {id} is not in the metadata"),
                )
            })?;
            let opened = Connection::open(&address, &self.access).map_err(|failure| {
                // The name of a stopped container may no longer resolve.
                let kind = match failure.kind() {
                    Kind::Usage if self.has_peers => Kind::Unavailable,
                    kind => kind,
                };
                Failure::new(
                    kind,
                    format!("broker {id} advertises {address}, which cannot be reached"),
                )
                .why(failure.to_string())
                .fix("start the broker with --kafka-advertise HOST:PORT that clients can reach")
            })?;
            self.leaders.insert(id, opened);
        }
        let connection = self
            .leaders
            .get_mut(&id)
            .ok_or_else(|| Failure::new(Kind::Failed, "connection vanished"))?;
        connection.timeout = self.access.timeout;
        Ok(connection)
    }
}

/// Connects to the first address that answers, or returns the failure of the first.
fn open_any(addresses: &[&str], access: &Access) -> Result<Connection, Failure> {
    let mut first = None;
    for (index, address) in addresses.iter().enumerate() {
        let mut access = access.clone();
        if index + 1 < addresses.len() {
            access.timeout = access.timeout.min(SILENCE);
        }
        match Connection::open(address, &access) {
            Ok(connection) => return Ok(connection),
            Err(failure) => first = first.or(Some(failure)),
        }
    }
    Err(first.unwrap_or_else(|| Failure::new(Kind::Usage, "no bootstrap address given")))
}

/// A broker's advertised address, for display.
pub(crate) fn endpoint(broker: &MetadataResponseBroker) -> String {
    let endpoint = Endpoint {
        host: broker.host.as_str().to_owned(),
        port: u16::try_from(broker.port).ok(),
    };
    endpoint.to_string()
}

/// Whether asking for a topic may create it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Creates {
    /// Never.
    Nothing,
    /// If the broker is configured so.
    Missing,
}

fn named(name: &str) -> MetadataRequestTopic {
    let mut topic = MetadataRequestTopic::default();
    topic.name = Some(StrBytes::from(name));
    topic
}
