//! The questions, and the settings that their answers give.
//!
//! Owns: wording, proposals, and the keys of each security mode.
//! Never: writes a file; ignores a flag.
//! Invariants: the proposals never open an unprotected port to other machines.
//! Source: docs/init.md#security-modes.

use std::io::ErrorKind;
use std::net::{Ipv4Addr, SocketAddr, TcpListener};
use std::path::{Path, PathBuf};

use clap::ValueEnum;

use super::dialogue::{Dialogue, Question};
use super::machine::{self, Target};
use super::{Failure, Init, Kind, Origin, Settings, output};
use crate::boot::{Advertised, Advertiser};
use crate::cli::{certs, serve};
use crate::config::discovery::Discovery;
use crate::config::{Endpoint, is_off, nearest_word};

#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub(super) enum Security {
    /// Only this machine; no TLS and no login
    Local,
    /// Other machines too, with TLS and passwords
    Password,
    /// Other machines too, with TLS and client certificates
    Certificate,
    /// Every machine on the network; no TLS and no login
    Insecure,
}

/// The folder of the certificates.
pub(super) struct Tls {
    pub(super) folder: PathBuf,
    /// They have to be generated.
    pub(super) is_new: bool,
}

/// All answers.
pub(super) struct Plan {
    pub(super) settings: Settings,
    pub(super) security: Security,
    pub(super) advertised: Advertised,
    pub(super) http: Option<SocketAddr>,
    pub(super) tls: Option<Tls>,
}

struct Interview<'a> {
    args: &'a Init,
    dialogue: Dialogue,
    target: &'a Target,
    settings: Settings,
}

impl Plan {
    /// Asks every question that has no flag.
    ///
    /// # Errors
    /// A flag is refused, or the input ends.
    pub(super) fn ask(args: &Init, dialogue: Dialogue, target: &Target) -> Result<Self, Failure> {
        let mut interview = Interview {
            args,
            dialogue,
            target,
            settings: Settings::defaults(),
        };
        // These come first, so that a typing error does not cost the answers.
        for pair in &args.set {
            interview.settings.set_pair(pair)?;
        }
        interview.ask_data_dir()?;
        let security = interview.ask_security()?;
        let listen = interview.ask_kafka_listen(security)?;
        let advertised = interview.ask_advertised(listen)?;
        let http = interview.ask_http_listen(security, listen)?;
        let tls = security
            .has_tls()
            .then(|| interview.ask_tls(security, &advertised.host))
            .transpose()?;
        if security == Security::Certificate {
            interview.ask_admin()?;
        }
        interview.ask_durability()?;
        Ok(Self {
            settings: interview.settings,
            security,
            advertised,
            http,
            tls,
        })
    }
}

impl Security {
    fn has_tls(self) -> bool {
        matches!(self, Self::Password | Self::Certificate)
    }
}

impl Interview<'_> {
    fn set(&mut self, key: &str, value: impl ToString) -> Result<(), Failure> {
        if self.settings.origin(key) == Origin::Flag {
            return Err(
                usage(format!("--set names {key}, which a question of init sets"))
                    .fix("use the flag of that question; `rapidmq init --help` lists them"),
            );
        }
        self.settings.set(key, value.to_string(), Origin::File)
    }

    fn ask_data_dir(&mut self) -> Result<(), Failure> {
        let question = Question {
            about: "One directory holds all data. A local SSD with ext4 or XFS is best.",
            label: "Data directory",
            given: self.args.data_dir.as_deref(),
            proposal: &self.target.propose_data_dir(),
        };
        let path = self.dialogue.ask(&question, |answer| {
            let path = machine::absolute(answer)?;
            machine::examine(&path).map(|()| path)
        })?;
        self.set("data-dir", path.display())
    }

    fn ask_security(&mut self) -> Result<Security, Failure> {
        let modes: Vec<_> = Security::value_variants()
            .iter()
            .filter_map(Security::to_possible_value)
            .collect();
        let names: Vec<_> = modes.iter().map(|mode| mode.get_name()).collect();
        let lines = modes
            .iter()
            .filter_map(|mode| Some(format!("\n  {:12} {}", mode.get_name(), mode.get_help()?)));
        let given = self.args.security.and_then(|mode| mode.to_possible_value());
        let question = Question {
            about: &format!("Who may connect?{}", lines.collect::<String>()),
            label: "Security",
            given: given.as_ref().map(|mode| mode.get_name()),
            proposal: self.propose_security(),
        };
        let security = self.dialogue.ask(&question, |answer| {
            Security::from_str(answer, true).map_err(|_| {
                let meant = nearest_word(answer, &names);
                usage(format!("`{answer}` is not a security mode"))
                    .why(format!("the modes are {}", names.join(", ")))
                    .fix(meant.map_or("type one of them".to_owned(), |meant| {
                        format!("did you mean `{meant}`?")
                    }))
            })
        })?;
        if self.args.tls.is_some() && !security.has_tls() {
            return Err(usage("--tls has no effect in this mode")
                .fix("choose --security password or certificate"));
        }
        if self.args.admin.is_some() && security != Security::Certificate {
            return Err(
                usage("--admin has no effect in this mode").fix("choose --security certificate")
            );
        }
        match security {
            Security::Password => self.set("login", true)?,
            Security::Insecure => self.set("insecure", true)?,
            Security::Local | Security::Certificate => {}
        }
        Ok(security)
    }

    /// Keeps the protection of the existing file, and protects an address that is meant for other machines.
    fn propose_security(&self) -> &'static str {
        let addresses = [&self.args.kafka_listen, &self.args.kafka_advertise];
        let is_open = addresses
            .into_iter()
            .flatten()
            .any(|text| Endpoint::parse(text).is_ok_and(|address| !address.is_local()));
        if self.args.admin.is_some() || self.target.kept("tls.client-authority").is_some() {
            "certificate"
        } else if is_open || self.args.tls.is_some() || self.target.kept("login") == Some("true") {
            "password"
        } else {
            "local"
        }
    }

    fn ask_kafka_listen(&mut self, security: Security) -> Result<SocketAddr, Failure> {
        let ip = if security == Security::Local {
            Ipv4Addr::LOCALHOST
        } else {
            Ipv4Addr::UNSPECIFIED
        };
        let question = Question {
            about: "Kafka clients connect here. 0.0.0.0 means every interface.",
            label: "Kafka address",
            given: self.args.kafka_listen.as_deref(),
            proposal: &self.propose_address("kafka-listen", security, (ip, 9092).into()),
        };
        self.dialogue.ask(&question, |answer| {
            self.set("kafka-listen", answer)?;
            self.try_address("kafka-listen", security)
        })
    }

    /// A second run must not widen an address that was chosen for a protected broker.
    fn propose_address(&self, key: &str, security: Security, usual: SocketAddr) -> String {
        let was_protected = self
            .target
            .kept("tls.certificate")
            .or(self.target.kept("login"))
            .is_some();
        match self
            .target
            .kept(key)
            .filter(|_| was_protected && security.has_tls())
        {
            Some(kept) => kept.to_owned(),
            None => {
                SocketAddr::new(usual.ip(), self.target.propose_port(key, usual.port())).to_string()
            }
        }
    }

    fn try_address(&self, key: &str, security: Security) -> Result<SocketAddr, Failure> {
        let address = serve::resolve(&serve::endpoint(&self.settings, key)?)?;
        let refusal = usage(format!("{key} cannot be {address}"));
        if security == Security::Local && !is_loopback(address) {
            return Err(refusal
                .why("other machines would reach it, and the mode `local` has no TLS and no login")
                .fix("use 127.0.0.1, or start again with --security password"));
        }
        match TcpListener::bind(address) {
            Err(error) if error.kind() == ErrorKind::AddrNotAvailable => {
                return Err(refusal
                    .why("no interface of this machine has this address")
                    .fix("listen on 0.0.0.0, and give this one as the advertised address"));
            }
            Err(error) => output::remark(&format!(
                "  warning: {address} is not available now: {error}"
            )),
            Ok(_) => {}
        }
        Ok(address)
    }

    fn ask_advertised(&mut self, listen: SocketAddr) -> Result<Advertised, Failure> {
        let (args, target) = (self.args, self.target);
        if let Some(source) = args
            .advertise_source
            .as_deref()
            .or(target.kept("advertise.source"))
        {
            self.set("advertise.source", source)?;
        }
        let found = if target.kept("advertise.public") == Some("true") {
            "public"
        } else {
            "auto"
        };
        let question = Question {
            about: "The broker tells its clients which address to use. Give a host name,\n\
                    `auto` to find it at each start, or `public` for the public address in a cloud.",
            label: "Advertised address",
            given: args
                .kafka_advertise
                .as_deref()
                .or(is_loopback(listen).then_some("auto")),
            proposal: target.kept("kafka-advertise").unwrap_or(found),
        };
        let before = self.settings.clone();
        let advertised = self.dialogue.ask(&question, |answer| {
            // A refused answer must leave no key behind.
            self.settings = before.clone();
            match answer {
                "auto" => {}
                "public" if is_loopback(listen) => {
                    return Err(usage(format!("{listen} has no public address"))
                        .fix("listen on 0.0.0.0, with --security password"));
                }
                "public" => self.set("advertise.public", true)?,
                host => self.set("kafka-advertise", host)?,
            }
            let (_, configured) =
                serve::addresses(&self.settings, ["kafka-listen", "kafka-advertise"])?;
            let found =
                Advertiser::new(Discovery::of(&self.settings)).find(configured.as_ref(), listen);
            found.map_err(|error| {
                Failure::new(Kind::Unavailable, "the address was not found")
                    .why(error.to_string())
                    .fix(error.fix())
            })
        })?;
        output::remark(&format!(
            "  clients use {advertised} because {}",
            advertised.why
        ));
        Ok(advertised)
    }

    fn ask_http_listen(
        &mut self,
        security: Security,
        kafka: SocketAddr,
    ) -> Result<Option<SocketAddr>, Failure> {
        let ip = if security.has_tls() {
            kafka.ip()
        } else {
            Ipv4Addr::LOCALHOST.into()
        };
        let question = Question {
            about: "The console, health checks and metrics are served here. `off` turns them off.",
            label: "HTTP address",
            given: self.args.http_listen.as_deref(),
            proposal: &self.propose_address("http-listen", security, (ip, 9494).into()),
        };
        let http = self.dialogue.ask(&question, |answer| {
            self.set("http-listen", answer)?;
            if is_off(answer) {
                return Ok(None);
            }
            let address = self.try_address("http-listen", security)?;
            if address.port() == kafka.port() && address.port() != 0 {
                return Err(usage("http-listen has the port of kafka-listen")
                    .fix("choose another port, such as 9494"));
            }
            Ok(Some(address))
        })?;
        if security == Security::Insecure && !http.is_none_or(is_loopback) {
            self.set("http-insecure", true)?;
        }
        Ok(http)
    }

    fn ask_tls(&mut self, security: Security, host: &str) -> Result<Tls, Failure> {
        let kept = self
            .target
            .kept("tls.certificate")
            .and_then(|file| file.strip_suffix(certs::BROKER)?.strip_suffix('/'));
        let question = Question {
            about: "TLS needs a folder with broker.pem (certificate and key) and authority.pem.\n\
                    They are generated if the folder is missing or empty.",
            label: "Certificate folder",
            given: self.args.tls.as_deref(),
            proposal: &kept.map_or_else(|| self.target.beside("certs"), str::to_owned),
        };
        let tls = self.dialogue.ask(&question, |answer| {
            examine_certificates(&machine::absolute(answer)?, host)
        })?;
        self.set("tls.certificate", tls.folder.join(certs::BROKER).display())?;
        if security == Security::Certificate {
            self.set(
                "tls.client-authority",
                tls.folder.join(certs::AUTHORITY).display(),
            )?;
        }
        Ok(tls)
    }

    fn ask_admin(&mut self) -> Result<(), Failure> {
        let kept = self
            .target
            .kept("super-users")
            .and_then(|users| users.strip_prefix("User:"));
        let question = Question {
            about: "The client with this subject may do everything. A generated client.pem has CN=client.",
            label: "Administrator",
            given: self.args.admin.as_deref(),
            proposal: kept.unwrap_or("CN=client"),
        };
        self.dialogue.ask(&question, |answer| {
            self.set(
                "super-users",
                format!("User:{}", answer.trim_start_matches("User:")),
            )
        })
    }

    fn ask_durability(&mut self) -> Result<(), Failure> {
        let question = Question {
            about: "Where is a record when it is acknowledged? Each topic can override this.\
                    \n  disk         On the device; it survives a power cut\
                    \n  memory       In memory; faster, but a crash loses the latest records",
            label: "Durability",
            given: self.args.durability.as_deref(),
            proposal: self.target.kept("topic.durability").unwrap_or("disk"),
        };
        self.dialogue
            .ask(&question, |answer| self.set("topic.durability", answer))
    }
}

fn examine_certificates(folder: &Path, host: &str) -> Result<Tls, Failure> {
    let is_new = !folder.exists()
        || folder
            .read_dir()
            .is_ok_and(|mut files| files.next().is_none());
    let fix = "name a new folder, and certificates are generated in it";
    if !is_new
        && !certs::read(&folder.join(certs::BROKER))
            .map_err(|failure| failure.fix(fix))?
            .covers(host)
    {
        return Err(usage(format!(
            "the certificate in {} is not valid for {host}",
            folder.display()
        ))
        .why("clients compare it with the advertised address")
        .fix(format!("advertise one of its names, or {fix}")));
    }
    Ok(Tls {
        folder: folder.to_owned(),
        is_new,
    })
}

fn is_loopback(address: SocketAddr) -> bool {
    address.ip().to_canonical().is_loopback()
}

fn usage(what: impl Into<String>) -> Failure {
    Failure::new(Kind::Usage, what)
}
