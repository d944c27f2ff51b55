//! The commands to type after `init`.
//!
//! Owns: their text.
//! Never: prints a secret.
//! Invariants: every indented line is a command that works in any folder.
//! Source: docs/init.md#files.

use std::os::unix::fs::MetadataExt as _;
use std::path::{Path, PathBuf};

use super::machine::{Account, SERVICE_DATA, Target};
use super::{Plan, Security};
use crate::boot::{self, Advertised};
use crate::cli::certs;
use crate::cli::welcome::{program, quoted};

pub(super) fn text(plan: &Plan, target: &Target) -> String {
    let mut lines = vec!["\nStart the broker:".to_owned()];
    let program = match target.service {
        Some(account) => {
            lines.extend(service_commands(plan, account));
            format!("sudo {}", program())
        }
        None => {
            lines.push(format!("  {} serve -c {}", program(), word(&target.file)));
            program()
        }
    };
    let access = access(plan);
    lines.extend([
        "Then write and read a record:".to_owned(),
        format!("  {program} produce hello 'it works' {access}"),
        format!("  {program} consume hello -o start -n 1 {access}"),
    ]);
    lines.extend(console(plan).map(|address| format!("The console is at {address}")));
    if let Some(tls) = plan.tls.as_ref().filter(|tls| tls.is_new) {
        lines.push(format!(
            "Settings for kcat, librdkafka and Java are in {}",
            tls.folder.display()
        ));
    }
    if plan.security == Security::Insecure {
        lines.push(
            "INSECURE: every machine that reaches the broker can read and delete all data."
                .to_owned(),
        );
    }
    lines.join("\n")
}

fn service_commands(plan: &Plan, account: Account) -> Vec<String> {
    let data_dir = Path::new(plan.settings.text("data-dir"));
    let mut lines = Vec::new();
    for path in [data_dir, Path::new(plan.settings.text("tls.certificate"))] {
        if path
            .metadata()
            .is_ok_and(|found| found.uid() != account.user && found.gid() != account.group)
        {
            lines.push(format!("  sudo chown -R rapidmq: {}", word(path)));
        }
    }
    // The unit makes every other place read-only.
    if !data_dir.starts_with(SERVICE_DATA) {
        let setting = quoted(&format!("ReadWritePaths=\"{}\"", data_dir.display()));
        let folder = "/etc/systemd/system/rapidmq.service.d";
        lines.extend([
            format!("  sudo mkdir -p {folder}"),
            format!("  printf '%s\\n' '[Service]' {setting} | sudo tee {folder}/data-dir.conf"),
            "  sudo systemctl daemon-reload".to_owned(),
        ]);
    }
    lines.push("  sudo systemctl enable rapidmq && sudo systemctl restart rapidmq".to_owned());
    lines
}

/// The flags of a client verb.
fn access(plan: &Plan) -> String {
    let address = format!("-b {}", quoted(&plan.advertised.to_string()));
    let Some(tls) = &plan.tls else {
        return address;
    };
    let login = if plan.security == Security::Certificate {
        format!("--identity {}", word(&tls.folder.join(certs::CLIENT)))
    } else {
        let generated = boot::password_file(Path::new(plan.settings.text("data-dir")));
        let file = plan
            .settings
            .optional("login.admin-password-file")
            .map_or(generated, PathBuf::from);
        format!("--as {} --password-file {}", boot::FIRST_USER, word(&file))
    };
    format!(
        "{address} --authority {} {login}",
        word(&tls.folder.join(certs::AUTHORITY))
    )
}

fn console(plan: &Plan) -> Option<String> {
    let http = plan.http?;
    let scheme = if plan.tls.is_some() && !http.ip().is_loopback() {
        "https"
    } else {
        "http"
    };
    Some(match http.ip().is_unspecified() {
        true => format!(
            "{scheme}://{}",
            Advertised {
                port: http.port(),
                ..plan.advertised.clone()
            }
        ),
        false => format!("{scheme}://{http}"),
    })
}

fn word(path: &Path) -> String {
    quoted(&path.to_string_lossy())
}
