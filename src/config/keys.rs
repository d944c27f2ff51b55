//! The table of configuration keys.
//!
//! Owns: names, types, defaults, sentences, Kafka names; suggestions for misspelt keys.
//! Never: holds values.
//! Invariants: names are unique; `docs/configuration.md` equals `markdown()` (a test compares).
//! Source: docs/design/interface.md#conventions.

use super::discovery::SOURCES;
use super::spelling::distance;
use super::value::ValueKind;
use crate::failure::{Failure, Kind};

/// One configuration key.
#[derive(Clone, Copy, Debug, PartialEq)]
pub(crate) struct Key {
    /// As in the file; `.` separates tables.
    pub(crate) name: &'static str,
    /// Type and range.
    pub(crate) kind: ValueKind,
    /// Default.
    pub(crate) default: &'static str,
    /// Kafka's name for the same thing, if there is one.
    pub(crate) kafka: Option<&'static str>,
    /// One sentence.
    pub(crate) about: &'static str,
}

/// In TOML `login` cannot be a switch and a table at once, so the switch has a second name.
const LOGIN_IN_TABLE: &str = "login.enabled";

const GIB: u64 = 1 << 30;
const YEAR_MS: u64 = 366 * 86_400_000;

/// Keys of Kafka whose values do not translate one to one, and the keys that replace them.
const REPLACED: [(&str, &str); 4] = [
    ("listeners", "kafka-listen or listener.NAME.address"),
    (
        "listener.security.protocol.map",
        "listener.NAME.tls and listener.NAME.login",
    ),
    (
        "ssl.client.auth",
        "tls.client-authority and listener.NAME.login",
    ),
    ("ssl.enabled.protocols", "tls.min-version"),
];

/// Every key.
pub(crate) const KEYS: &[Key] = &[
    key(
        "data-dir",
        ValueKind::Text,
        "rapidmq-data",
        Some("log.dirs"),
        "Directory that holds all data; created if missing.",
    ),
    key(
        "broker-id",
        ValueKind::Number(0, 1_000_000),
        "1",
        Some("node.id"),
        "Id of this broker. If it is not set, a used directory keeps its id, and a broker that joins gets the next free one.",
    ),
    key(
        "kafka-listen",
        ValueKind::Address,
        "127.0.0.1:9092",
        None,
        "Address and port of the Kafka listener; 0.0.0.0 is every interface, port 0 takes a free one.",
    ),
    key(
        "kafka-advertise",
        ValueKind::Advertised,
        "",
        Some("advertised.listeners"),
        "Address that clients are told to connect to; without it the listen address, or an address of this machine if that \
         is every interface. Without a port, or with port 0, it has the listener's.",
    ),
    key(
        "peer-listen",
        ValueKind::AddressOrEmpty,
        "",
        None,
        "Address and port for other brokers, opened once this broker invites or joins. The default is the address of the first \
         Kafka listener with port 9393, or with a free port if that listener has port 0. A member keeps its last port.",
    ),
    key(
        "peer-advertise",
        ValueKind::Advertised,
        "",
        None,
        "Address that other brokers are told to connect to; without it the listen address, or an address of this machine.",
    ),
    key(
        "peer-allow-open",
        ValueKind::Switch,
        "false",
        None,
        "Let a member of a cluster start without logins although it required them before. This opens the cluster's data.",
    ),
    key(
        "peer-mdns",
        ValueKind::Switch,
        "true",
        None,
        "Announce the peer listener on the local network, and look there for brokers whose addresses do not answer. A broker on \
         loopback, or one that has neither invited nor joined, announces nothing.",
    ),
    key(
        "seeds",
        ValueKind::Text,
        "",
        None,
        "HTTP addresses of all brokers, comma separated and in the order of their ids. A broker without data then gets its own \
         token and joins. The first one founds the cluster, but only if all others are empty too.",
    ),
    key(
        "advertise.source",
        ValueKind::Word(SOURCES),
        "auto",
        None,
        "Where the advertised address comes from if none is set. `route` is the address on the route to the seed, or on the default \
         route. `auto` is the same, or the pod's DNS name in Kubernetes. `aws`, `azure` and `google` ask that cloud's metadata service.",
    ),
    key(
        "advertise.public",
        ValueKind::Switch,
        "false",
        None,
        "Advertise the public address that the cloud's metadata service names. With the source `auto` the firmware tells \
         which cloud it is.",
    ),
    key(
        "listener.NAME.address",
        ValueKind::Address,
        "",
        None,
        "Address and port of one of up to eight Kafka listeners. With named listeners, kafka-listen counts only if it is set.",
    ),
    key(
        "listener.NAME.advertise",
        ValueKind::Advertised,
        "",
        None,
        "Address that the clients of this listener are told to connect to, as kafka-advertise.",
    ),
    key(
        "listener.NAME.tls",
        ValueKind::Switch,
        "",
        None,
        "Whether this listener speaks TLS. By default it does if tls.certificate is set.",
    ),
    key(
        "listener.NAME.login",
        ValueKind::Word(&["sasl", "certificate", "both", "none"]),
        "",
        None,
        "How its clients log in: `sasl`, `certificate`, `both` or `none`. The default follows from login and tls.client-authority.",
    ),
    key(
        "insecure",
        ValueKind::Switch,
        "false",
        None,
        "Allow Kafka listeners without TLS or without a login on addresses that other machines reach.",
    ),
    key(
        "tls.certificate",
        ValueKind::Text,
        "",
        Some("ssl.keystore.location"),
        "PEM file with the broker's certificate and its chain; enables TLS on the Kafka listener.",
    ),
    key(
        "tls.key",
        ValueKind::Text,
        "",
        None,
        "PEM file with the private key of tls.certificate; by default the key is read from that file.",
    ),
    key(
        "tls.client-authority",
        ValueKind::Text,
        "",
        Some("ssl.truststore.location"),
        "PEM file with the authorities that sign client certificates. Clients of TLS listeners need such a certificate then.",
    ),
    key(
        "tls.crl",
        ValueKind::Text,
        "",
        None,
        "File with one revocation list for each authority of client certificates: PEM, or a single list as DER.",
    ),
    key(
        "tls.principal-rules",
        ValueKind::Text,
        "DEFAULT",
        Some("ssl.principal.mapping.rules"),
        "Rules that map a client certificate to a user: Kafka's syntax, `san:dns` and `san:uri`. A certificate without a match is refused.",
    ),
    key(
        "tls.min-version",
        ValueKind::Word(&["1.2", "1.3"]),
        "1.2",
        None,
        "Oldest version of TLS that is accepted: `1.2` or `1.3`.",
    ),
    key(
        "tls.post-quantum",
        ValueKind::Word(&["preferred", "required", "off"]),
        "preferred",
        None,
        "Hybrid key exchange with ML-KEM: `preferred`, `required` (which implies TLS 1.3) or `off`.",
    ),
    key(
        "debuggable",
        ValueKind::Switch,
        "false",
        None,
        "Allow debuggers and core files although the broker has TLS or logins. Both reveal its secrets.",
    ),
    key(
        "login",
        ValueKind::Switch,
        "false",
        None,
        "Clients of the Kafka listener must log in: with SCRAM, and where it speaks TLS with PLAIN as well. The first start makes \
         the user `admin`; its password is in the file admin-password of the data directory. In a file with a table `[login]` \
         this key is written `enabled`.",
    ),
    key(
        "login.admin-password-file",
        ValueKind::Text,
        "",
        None,
        "File whose first line becomes the password of `admin` at every start, in place of a generated one.",
    ),
    key(
        "login.mechanisms",
        ValueKind::Text,
        "PLAIN,SCRAM-SHA-256,SCRAM-SHA-512,OAUTHBEARER",
        Some("sasl.enabled.mechanisms"),
        "SASL mechanisms of the Kafka listeners, comma separated. PLAIN and OAUTHBEARER are offered only with TLS.",
    ),
    key(
        "login.max-session",
        ValueKind::Duration(0, YEAR_MS),
        "0",
        Some("connections.max.reauth.ms"),
        "Time after which a client must renew its login; 0 for no limit. A login with a token also ends with the token.",
    ),
    key(
        "oauth.issuer",
        ValueKind::Text,
        "",
        Some("sasl.oauthbearer.expected.issuer"),
        "The claim `iss` that tokens of the identity provider must have.",
    ),
    key(
        "oauth.audience",
        ValueKind::Text,
        "",
        Some("sasl.oauthbearer.expected.audience"),
        "Values of which the claim `aud` must contain one, comma separated.",
    ),
    key(
        "oauth.keys",
        ValueKind::Text,
        "",
        Some("sasl.oauthbearer.jwks.endpoint.url"),
        "The provider's public keys (JWKS): an https URL or the path of a file.",
    ),
    key(
        "oauth.authority",
        ValueKind::Text,
        "",
        None,
        "PEM file with the authority of that URL's certificate; defaults to the system's authorities.",
    ),
    key(
        "oauth.refresh",
        ValueKind::Duration(1_000, 86_400_000),
        "10m",
        Some("sasl.oauthbearer.jwks.endpoint.refresh.ms"),
        "How often the keys are read again.",
    ),
    key(
        "oauth.name-claim",
        ValueKind::Text,
        "sub",
        Some("sasl.oauthbearer.sub.claim.name"),
        "The claim with the name of the user.",
    ),
    key(
        "oauth.name-prefix",
        ValueKind::Text,
        "oauth:",
        None,
        "A prefix for that name, so that it differs from local users and certificates.",
    ),
    key(
        "oauth.roles-claim",
        ValueKind::Text,
        "roles",
        None,
        "The claim with the provider's roles or groups; dots lead into nested objects.",
    ),
    key(
        "oauth.roles",
        ValueKind::Text,
        "",
        None,
        "Pairs VALUE=ROLE, comma separated: a value of that claim gives this role. Other values give nothing.",
    ),
    key(
        "super-users",
        ValueKind::Text,
        "",
        Some("super.users"),
        "Users who may do everything, whatever the ACLs say, separated by semicolons: `User:anna;User:CN=ops,O=acme`.",
    ),
    key(
        "acl.allow-if-none",
        ValueKind::Switch,
        "false",
        Some("allow.everyone.if.no.acl.found"),
        "Every user may use a resource that no ACL entry names. That includes the cluster, and with it users and ACLs.",
    ),
    key(
        "audit.required",
        ValueKind::Word(&["admin", "all", "none"]),
        "admin",
        None,
        "The operations that are refused while the audit log cannot be written: changes (`admin`), records too (`all`), or nothing.",
    ),
    key(
        "audit.retention",
        ValueKind::Duration(0, 100 * YEAR_MS),
        "366d",
        None,
        "How long audit records are kept; 0 keeps them for ever.",
    ),
    key(
        "audit.key",
        ValueKind::Text,
        "",
        None,
        "File with the key that signs the audit log; defaults to audit-key in the data directory. A missing file is created.",
    ),
    key(
        "http-listen",
        ValueKind::AddressOrOff,
        "127.0.0.1:9494",
        None,
        "Address and port for health checks, metrics and the broker's page; `off` for none. `dev` takes a free port if the \
         default is taken.",
    ),
    key(
        "http-insecure",
        ValueKind::Switch,
        "false",
        None,
        "Answer HTTP from other machines without TLS or without logins. Without logins every client may do everything.",
    ),
    key(
        "http.hosts",
        ValueKind::Text,
        "",
        None,
        "Names under which people reach the HTTP port, comma separated; addresses, `localhost` and the advertised name are \
         known.",
    ),
    key(
        "http.search-rate",
        ValueKind::Size(0, 1024 * GIB),
        "64MiB",
        None,
        "Bytes per second that one search of records may read; 0 for no bound.",
    ),
    key(
        "schema-listen",
        ValueKind::AddressOrOff,
        "off",
        None,
        "A further address and port for the schema registry, such as 127.0.0.1:8081. The HTTP port serves the registry in any case.",
    ),
    key(
        "schema.mode",
        ValueKind::Word(&["write", "follow"]),
        "write",
        None,
        "With `follow` the schema registry only reads the topic _schemas, because another registry or a mirror writes it.",
    ),
    key(
        "otlp.endpoint",
        ValueKind::Text,
        "",
        None,
        "Address of a collector that is sent the slowest requests as traces (OTLP over HTTP), such as http://localhost:4318.",
    ),
    key(
        "alerts.secrets",
        ValueKind::Text,
        "",
        None,
        "Folder with a file for each secret that sinks of alerts name as {secret:NAME}.",
    ),
    key(
        "console.name",
        ValueKind::Text,
        "",
        None,
        "Name of the cluster that every page of the console shows; defaults to the cluster's id.",
    ),
    key(
        "console.colour",
        ValueKind::Word(&["blue", "green", "yellow", "red", "purple"]),
        "",
        None,
        "Colour that the console shows beside the name, to tell clusters apart.",
    ),
    key(
        "console.production",
        ValueKind::Switch,
        "false",
        None,
        "The console requires typing a resource's name before it deletes it.",
    ),
    key(
        "cores",
        ValueKind::Number(0, 512),
        "0",
        None,
        "Data cores; 0 takes as many as the machine has. Fixed when the data directory is first used.",
    ),
    key(
        "pin-cores",
        ValueKind::Switch,
        "false",
        None,
        "Pin each data core to a CPU.",
    ),
    key(
        "busy-poll",
        ValueKind::Duration(0, 1_000),
        "0",
        None,
        "How long a data core polls after its last work before it sleeps.",
    ),
    key(
        "io.driver",
        ValueKind::Word(&["auto", "io-uring", "epoll"]),
        "auto",
        None,
        "I/O driver: `io-uring`, `epoll`, or `auto`, which takes epoll where io_uring is refused.",
    ),
    key(
        "ready-file",
        ValueKind::Text,
        "",
        None,
        "File that receives the bound addresses as JSON once the broker serves.",
    ),
    key(
        "container",
        ValueKind::Switch,
        "false",
        None,
        "Use the defaults of the container image, which sets this key: both ports on 0.0.0.0, and data in the volume /var/lib/rapidmq.",
    ),
    key(
        "rack",
        ValueKind::Text,
        "",
        Some("broker.rack"),
        "Rack of this broker. The replicas of a partition go to different racks as far as possible.",
    ),
    key(
        "topic.num-partitions",
        ValueKind::Number(1, 100_000),
        "1",
        Some("num.partitions"),
        "Partitions of a topic created without a count.",
    ),
    key(
        "topic.replication-factor",
        ValueKind::Word(&["auto", "1", "2", "3", "4", "5"]),
        "auto",
        Some("default.replication.factor"),
        "Replicas of a topic created without a factor: 1 to 5, or `auto`, which grows to three as brokers join.",
    ),
    key(
        "topic.durability",
        ValueKind::Word(&["disk", "memory"]),
        "disk",
        Some("rapidmq.durability"),
        "Where a record is when it is acknowledged, unless its topic says otherwise: `disk`, or `memory`, where a crash \
         loses the latest records.",
    ),
    key(
        "topic.auto-create",
        ValueKind::Switch,
        "true",
        Some("auto.create.topics.enable"),
        "Create topics that clients ask for.",
    ),
    key(
        "topic.clamp-replication-factor",
        ValueKind::Switch,
        "false",
        None,
        "Accept a replication factor above the number of brokers and lower it to that number.",
    ),
    key(
        "group.offsets-partitions",
        ValueKind::Number(1, 1_000),
        "50",
        Some("offsets.topic.num.partitions"),
        "Partitions of __consumer_offsets; fixed when it is created.",
    ),
    key(
        "group.initial-rebalance-delay",
        ValueKind::Duration(0, 300_000),
        "3s",
        Some("group.initial.rebalance.delay.ms"),
        "How long an empty group waits for more members.",
    ),
    key(
        "group.consumer-session-timeout",
        ValueKind::Duration(1_000, 1_800_000),
        "45s",
        Some("group.consumer.session.timeout.ms"),
        "Session timeout of the consumer protocol (KIP-848), of streams groups and of share groups.",
    ),
    key(
        "group.consumer-heartbeat-interval",
        ValueKind::Duration(100, 600_000),
        "5s",
        Some("group.consumer.heartbeat.interval.ms"),
        "Heartbeat interval of the consumer protocol, of streams groups and of share groups; new assignments arrive with a heartbeat.",
    ),
    key(
        "group.session-timeout-min",
        ValueKind::Duration(1, 1_800_000),
        "6s",
        Some("group.min.session.timeout.ms"),
        "Shortest session timeout a member may ask for.",
    ),
    key(
        "group.session-timeout-max",
        ValueKind::Duration(1, 86_400_000),
        "30m",
        Some("group.max.session.timeout.ms"),
        "Longest session timeout a member may ask for.",
    ),
    key(
        "group.offsets-retention",
        ValueKind::Duration(60_000, 10 * YEAR_MS),
        "7d",
        Some("offsets.retention.minutes"),
        "How long commits of an empty group are kept.",
    ),
    key(
        "produce.validate-compressed",
        ValueKind::Switch,
        "false",
        None,
        "Decompress and check every compressed batch when it is produced.",
    ),
    key(
        "storage.journal-size",
        ValueKind::Size(1 << 20, GIB),
        "64MiB",
        None,
        "Size of one journal file.",
    ),
    key(
        "storage.tail-memory",
        ValueKind::SizeOrAuto(1 << 20, 64 * GIB),
        "auto",
        None,
        "Memory per data core for write buffers, allocated on demand; `auto` is a tenth of \
         a core's share of the machine or control group, from 64 MiB to 512 MiB. At twice this size acknowledgements wait; at four times appends are refused.",
    ),
    key(
        "storage.cache-memory",
        ValueKind::Size(1 << 20, 1024 * GIB),
        "64MiB",
        None,
        "Memory per data core for the read cache.",
    ),
    key(
        "storage.stall-fence",
        ValueKind::Duration(1_000, 3_600_000),
        "30s",
        None,
        "How long a write or a data core may stall before the disk counts as failed and the broker ends.",
    ),
    key(
        "storage.ballast",
        ValueKind::Size(0, 64 * GIB),
        "2GiB",
        None,
        "Size of the file `ballast` in the data directory, a fiftieth of the device at most; remove it to get room at \
         once on a full device. Made at a start with ample room; 0 for none. `dev` makes none.",
    ),
    key(
        "network.request-memory",
        ValueKind::Size(1 << 20, 1024 * GIB),
        "256MiB",
        None,
        "Memory per data core for requests being received and answered.",
    ),
];

const fn key(
    name: &'static str,
    kind: ValueKind,
    default: &'static str,
    kafka: Option<&'static str>,
    about: &'static str,
) -> Key {
    Key {
        name,
        kind,
        default,
        kafka,
        about,
    }
}

/// The key that has this name here or in Kafka.
///
/// # Errors
/// There is none; the nearest name is suggested.
pub(crate) fn find(name: &str) -> Result<&'static Key, Failure> {
    if let Some((_, instead)) = REPLACED.iter().find(|(kafka, _)| *kafka == name) {
        let what = format!("Kafka's key `{name}` has another form here");
        return Err(
            Failure::new(Kind::Usage, what).fix(format!("use {instead}; docs/tls.md has examples"))
        );
    }
    let is_plain = |c: char| c.is_ascii_lowercase() || c.is_ascii_digit() || c == '-';
    let general = match of_listener(name) {
        Some((listener, field))
            if (1..=32).contains(&listener.len()) && listener.chars().all(is_plain) =>
        {
            &format!("listener.NAME.{field}")
        }
        Some((listener, _)) => {
            return Err(Failure::new(
                Kind::Usage,
                format!("`{listener}` is not a valid listener name"),
            )
            .fix("use up to 32 lower-case letters, digits and hyphens"));
        }
        None if name == LOGIN_IN_TABLE => "login",
        None => name,
    };
    if let Some(key) = KEYS
        .iter()
        .find(|key| key.name == general || key.kafka == Some(name))
    {
        return Ok(key);
    }
    let failure = Failure::new(Kind::Usage, format!("unknown configuration key `{name}`"));
    Err(failure.fix(suggest(&general.to_ascii_lowercase().replace('_', "-"))))
}

fn suggest(name: &str) -> String {
    let names = KEYS
        .iter()
        .flat_map(|key| [Some(key.name), key.kafka])
        .flatten();
    let near = names
        .chain([LOGIN_IN_TABLE])
        .map(|known| (distance(&known.to_ascii_lowercase(), name), known))
        .min();
    let is_moved = |key: &&Key| {
        name.ends_with(&format!(".{}", key.name)) || key.name.ends_with(&format!(".{name}"))
    };
    let begun = KEYS.iter().find(|key| key.name.starts_with(name));
    match (near, KEYS.iter().find(is_moved), begun) {
        (Some((0..=2, meant)), ..) | (Some((3..=4, meant)), None, None) => {
            format!("did you mean `{meant}`?")
        }
        (_, Some(key), _) => format!(
            "did you mean `{}`? In a file, a key belongs to the [table] above it",
            key.name
        ),
        (_, None, Some(key)) => format!("did you mean `{}`?", key.name),
        (_, None, None) => "`rapidmq config list` shows every key".to_owned(),
    }
}

/// The two variable parts of `listener.NAME.FIELD`.
pub(super) fn of_listener(name: &str) -> Option<(&str, &str)> {
    name.strip_prefix("listener.")?.split_once('.')
}

/// The key whose name is nearest to `name`, and how many letters differ. One that begins like it is nearer than any other:
/// `data` rather means `data-dir` than `rack`.
pub(super) fn nearest(name: &str) -> Option<(&'static Key, usize)> {
    let distances = KEYS.iter().map(|key| match key.name {
        "login" => (
            key,
            distance(key.name, name).min(distance(LOGIN_IN_TABLE, name)),
        ),
        known => (key, distance(known, name)),
    });
    distances.min_by_key(|(key, distance)| (!key.name.starts_with(name), *distance))
}

/// The page `docs/configuration.md`.
pub(crate) fn markdown() -> String {
    let mut page = String::from(
        "# Configuration\n\n\
         Made from the table in `src/config/keys.rs` by `rapidmq config reference`; do not edit by hand.\n\n\
         Order of precedence, weakest first: default, file (`-c FILE`, TOML), environment, flags. A key `a.b-c` is \
         `b-c` in table `[a]` of the file, `RAPIDMQ_A__B_C` in the environment, and `--set a.b-c=VALUE` on the \
         command line. The file and `--set` also take the Kafka name. An unknown key is an error.\n\n\
         Others set variables that begin with `RAPIDMQ_`, too: Kubernetes does for every service whose name begins with \
         `rapidmq`, docker for links. Those are ignored, with a line in the log. A variable that differs from a key's by a \
         letter or two is an error like any misspelt key; any other unknown one is ignored, and the log names it and the \
         nearest key.\n\n\
         | key | type | default | Kafka name | what it is |\n| --- | --- | --- | --- | --- |\n",
    );
    for key in KEYS {
        let default = if key.default.is_empty() {
            "(none)"
        } else {
            key.default
        };
        let kafka = key
            .kafka
            .map_or_else(String::new, |name| format!("`{name}`"));
        page.push_str(&format!(
            "| `{}` | {} | {default} | {kafka} | {} |\n",
            key.name,
            key.kind.name(),
            key.about
        ));
    }
    page
}
