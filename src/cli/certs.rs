//! `rapidmq certs`: certificates to try TLS with, and their reload.
//!
//! Owns: the folder it writes, and the settings of clients beside it.
//! Never: overwrites a certificate; leaves the authority's key behind.
//! Invariants: private keys are readable for their owner only.
//! Source: docs/design/security.md#tls.

use std::fs::{self, OpenOptions};
use std::io::{self, Write as _};
use std::os::unix::fs::OpenOptionsExt as _;
use std::path::{Path, PathBuf};

use clap::{Args, Subcommand};
use tls::dev::{Certificates, DAYS};

use super::failure::{Failure, Kind};
use super::{clock, output};
use crate::boot::certificates::reload::{self, Answer};
use crate::boot::outer_address;

/// The certificate authority.
pub(super) const AUTHORITY: &str = "authority.pem";
/// Certificate and key of the broker.
pub(super) const BROKER: &str = "broker.pem";
/// Certificate and key of a client.
pub(super) const CLIENT: &str = "client.pem";

#[derive(Debug, Subcommand)]
pub(crate) enum Verb {
    /// Write an authority, a certificate for a broker and one for a client, valid for 30 days.
    Dev(Dev),
    /// Make a broker on this machine read its certificate, authorities and revocation lists again.
    ///
    /// Connections stay open. If a file is bad, nothing changes and the exit code is 1.
    Reload {
        /// Data directory of the broker.
        #[arg(
            long,
            env = "RAPIDMQ_DATA_DIR",
            default_value = "rapidmq-data",
            value_name = "DIR"
        )]
        data_dir: PathBuf,
    },
}

#[derive(Debug, Args)]
pub(crate) struct Dev {
    /// Folder that receives them.
    #[arg(default_value = "certs", value_name = "DIR")]
    folder: PathBuf,
    /// Name or address by which clients reach the broker, besides localhost and this machine's address; repeatable.
    #[arg(long = "host", value_name = "NAME")]
    hosts: Vec<String>,
    /// Days until the certificates expire.
    #[arg(long, default_value_t = DAYS, value_parser = clap::value_parser!(u16).range(1..=3650))]
    days: u16,
}

/// Runs `certs`.
///
/// # Errors
/// There are certificates already, the folder cannot be written, or the broker does not reload.
pub(crate) fn run(verb: &Verb) -> Result<(), Failure> {
    match verb {
        Verb::Dev(args) => dev(args),
        Verb::Reload { data_dir } => reload(data_dir),
    }
}

/// The broker's certificate in a file, or in a folder of `certs dev`.
///
/// # Errors
/// The certificate is missing.
pub(super) fn read(path: &Path) -> Result<tls::Certificate, Failure> {
    let file = if path.is_dir() {
        &path.join(BROKER)
    } else {
        path
    };
    let wrong = |why: String| {
        Failure::new(
            Kind::Usage,
            format!("{} holds no certificate", file.display()),
        )
        .why(why)
        .fix("name the file of tls.certificate")
    };
    let pem = fs::read(file).map_err(|error| wrong(error.to_string()))?;
    tls::Certificate::from_pem(&pem).map_err(|error| wrong(error.to_string()))
}

fn reload(data_dir: &Path) -> Result<(), Failure> {
    match reload::ask(data_dir) {
        Ok(Answer::Reloaded(certificate)) => output::line(&format!("reloaded: {certificate}")),
        Ok(Answer::Refused(why)) => Err(Failure::new(
            Kind::Failed,
            "the broker keeps its old certificates",
        )
        .why(why)
        .fix("correct the file and reload again")),
        Ok(Answer::Denied) => Err(
            Failure::new(Kind::Denied, "the broker belongs to another user")
                .fix("run this command as that user or as root"),
        ),
        Err(error) => {
            let what = format!("no broker with TLS answers for {}", data_dir.display());
            Err(Failure::new(Kind::Unavailable, what)
                .why(error.to_string())
                .fix("run this on the broker's machine or in its container, with --data-dir DIR"))
        }
    }
}

/// Writes certificates for this machine and `hosts`, and settings for clients.
///
/// # Errors
/// A name is not valid, or a file exists or cannot be written.
pub(super) fn generate(folder: &Path, hosts: &[String], days: u16) -> Result<(), Failure> {
    let local = ["localhost", "127.0.0.1", "::1"].map(str::to_owned);
    // A listener on every interface advertises this address.
    let outer = outer_address().map(|address| address.to_string());
    let names = local.into_iter().chain(outer).chain(hosts.iter().cloned());
    let made = tls::dev::certificates_valid_for(days, names.collect(), clock::since_epoch());
    let made = made.map_err(|error| {
        Failure::new(Kind::Usage, "a name is not valid in a certificate").why(error.to_string())
    })?;
    fs::create_dir_all(folder)?;
    write(folder, &made)
}

fn dev(args: &Dev) -> Result<(), Failure> {
    generate(&args.folder, &args.hosts, args.days)?;
    let (folder, days) = (args.folder.display(), args.days);
    output::line(&format!(
        "{folder} has certificates that are good for {days} days. Next:\n\
         \n  rapidmq serve --tls {folder} --login\
         \n  rapidmq topic list --authority {folder}/{AUTHORITY} --as admin --password-file rapidmq-data/admin-password\
         \n  echo \"sasl.password=$(cat rapidmq-data/admin-password)\" >> {folder}/kcat.conf\
         \n  kcat -F {folder}/kcat.conf -b localhost:9092 -L\n\
         \nClient settings       kcat, librdkafka   Java\
         \n  with a password     kcat.conf          java-scram.properties\
         \n  with {CLIENT}     librdkafka.conf    java.properties\n\
         \nThe authority's key was not kept. For other host names, make a new folder with --host NAME."
    ))
}

fn write(folder: &Path, made: &Certificates) -> Result<(), Failure> {
    let broker = format!("{}{}", made.server, made.server_key);
    let client = format!("{}{}", made.client_key, made.client);
    // Clients read these from another folder than this one.
    let whole = fs::canonicalize(folder)?;
    let at = |name: &str| whole.join(name).display().to_string();
    let librdkafka = format!(
        "security.protocol=ssl\nssl.ca.location={}\nssl.certificate.location={client}\nssl.key.location={client}\n",
        at(AUTHORITY),
        client = at(CLIENT),
    );
    let java = format!(
        "security.protocol=SSL\nssl.truststore.type=PEM\nssl.truststore.location={}\nssl.keystore.type=PEM\n\
         ssl.keystore.location={}\n",
        at(AUTHORITY),
        at(CLIENT),
    );
    let kcat = format!(
        "security.protocol=sasl_ssl\nssl.ca.location={}\nsasl.mechanism=SCRAM-SHA-512\nsasl.username=admin\n",
        at(AUTHORITY),
    );
    let java_scram = format!(
        "security.protocol=SASL_SSL\nssl.truststore.type=PEM\nssl.truststore.location={}\nsasl.mechanism=SCRAM-SHA-512\n\
         sasl.jaas.config=org.apache.kafka.common.security.scram.ScramLoginModule required username=\"admin\" password=\"PASSWORD\";\n",
        at(AUTHORITY),
    );
    let files = [
        (AUTHORITY, &made.authority, 0o644),
        (BROKER, &broker, 0o600),
        (CLIENT, &client, 0o600),
        ("librdkafka.conf", &librdkafka, 0o644),
        ("java.properties", &java, 0o644),
        // Their users add a password.
        ("kcat.conf", &kcat, 0o600),
        ("java-scram.properties", &java_scram, 0o600),
    ];
    for (name, text, mode) in files {
        let path = folder.join(name);
        let file = OpenOptions::new()
            .write(true)
            .create_new(true)
            .mode(mode)
            .open(&path);
        let written = file.and_then(|mut file| file.write_all(text.as_bytes()));
        written.map_err(|error| match error.kind() {
            io::ErrorKind::AlreadyExists => {
                Failure::new(Kind::Usage, format!("{} already exists", path.display()))
                    .fix("name another folder, or remove this one first")
            }
            _ => error.into(),
        })?;
    }
    Ok(())
}
