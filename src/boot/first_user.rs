//! The first user of a broker that wants logins.
//!
//! Owns: that user's password, in a file that only the owner of the data can read.
//! Never: changes the password of an existing user, unless the operator asks for a reset or gives the password in a file.
//! Invariants: the file is on the disk before the user is, and goes when its password no longer logs in.
//! Source: docs/design/security.md#authentication.

#[cfg(test)]
mod tests;

use std::fs::{self, File, OpenOptions};
use std::io::{self, Write as _};
use std::net::Ipv4Addr;
use std::os::unix::fs::OpenOptionsExt as _;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use api::Secret;
use api::audit::{AuditEvent, AuditResult};
use api::login::CredentialChange;
use arc_swap::ArcSwapOption;
use broker::metadata::{Image, User};
use control::FirstUserFn;

use super::ServeConfig;
use crate::secrets;

/// The first user's name.
pub(crate) const NAME: &str = "admin";
/// The name of the password file.
const FILE: &str = "admin-password";
/// An operator who lost the password makes this file. Unlike a flag it acts once, and only for those who may write the data.
const RESET: &str = "reset-admin";

/// The password of `login.admin-password-file`.
#[derive(Debug)]
pub(crate) struct GivenPassword {
    password: Secret,
    /// This start changed the stored credentials, which the audit log must show.
    was_applied: AtomicBool,
}

impl GivenPassword {
    pub(crate) fn new(password: String) -> Self {
        Self {
            password: Secret::new(password),
            was_applied: AtomicBool::new(false),
        }
    }

    /// A volume outlives its secret, so the file counts at every start and not only at the first.
    fn plan_changes(&self, image: &Image, folder: &Path) -> io::Result<Vec<CredentialChange>> {
        let password = self.password.expose();
        let is_current = image.user(NAME).is_some_and(|user| {
            user.verifiers()
                .all(|(hash, verifier)| verifier.accepts(hash, password))
        });
        if is_current && !folder.join(RESET).try_exists()? {
            return Ok(Vec::new());
        }
        self.was_applied.store(true, Ordering::Release);
        tracing::info!(
            user = NAME,
            "the password was set from login.admin-password-file"
        );
        secrets::credentials(NAME, &String::from_utf8_lossy(password))
    }
}

/// The path of the password file in this data directory.
pub(crate) fn password_file(data_dir: &Path) -> PathBuf {
    let folder = std::path::absolute(data_dir);
    folder.unwrap_or_else(|_| data_dir.to_owned()).join(FILE)
}

/// Creates the user when the metadata have no user, or when the operator asks for a reset or gives another password.
pub(super) fn maker(config: &ServeConfig) -> FirstUserFn {
    let folder = config.data_dir.clone();
    if let Some(given) = config.admin_password.clone() {
        return Arc::new(move |image| given.plan_changes(image, &folder));
    }
    Arc::new(move |image| {
        let file = password_file(&folder);
        let what = if folder.join(RESET).try_exists()? {
            remove(&folder, FILE)?;
            "reset-admin was found: the user has the role admin and a new password, which is in the file"
        } else if image.users().next().is_none() {
            "clients must log in and there was no user: one was created, and its password is in the file"
        } else {
            return Ok(Vec::new());
        };
        let password = password(&folder)?;
        tracing::warn!(user = NAME, file = %file.display(), "{what}");
        secrets::credentials(NAME, &password)
    })
}

/// Removes the request for a reset, which is committed by now, and audits it.
///
/// # Errors
/// It cannot be removed, so every start would change the password.
pub(super) fn finish_reset(config: &ServeConfig, audit: impl Fn(AuditEvent)) -> io::Result<()> {
    let was_asked = config.login && remove(&config.data_dir, RESET)?;
    let given = config.admin_password.as_ref();
    if was_asked || given.is_some_and(|given| given.was_applied.load(Ordering::Acquire)) {
        audit(AuditEvent {
            principal: String::new(),
            address: Ipv4Addr::LOCALHOST.into(),
            action: "RESET_ADMIN",
            resource: format!("user:{NAME}"),
            result: AuditResult::Allowed,
            rule: match was_asked {
                true => format!("the file {RESET} was in the data directory"),
                false => "login.admin-password-file held a new password".to_owned(),
            },
        });
    }
    Ok(())
}

/// Removes a file for good; returns whether it was there.
fn remove(folder: &Path, name: &str) -> io::Result<bool> {
    match fs::remove_file(folder.join(name)) {
        Ok(()) => File::open(folder)?.sync_all().map(|()| true),
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(false),
        Err(error) => Err(error),
    }
}

/// Removes the password file once it is out of date.
pub(super) struct PasswordFile {
    folder: PathBuf,
    /// The credentials that the file was last compared with. A comparison takes milliseconds.
    compared: ArcSwapOption<User>,
}

impl PasswordFile {
    pub(super) fn new(data_dir: &Path) -> Self {
        Self {
            folder: data_dir.to_owned(),
            compared: ArcSwapOption::empty(),
        }
    }

    pub(super) fn handle_image(&self, image: &Image) {
        let user = image.user(NAME);
        if self.compared.load().as_deref() == user {
            return;
        }
        self.compared.store(user.cloned().map(Arc::new));
        let Ok(content) = fs::read_to_string(self.folder.join(FILE)) else {
            return;
        };
        let (password, _zeroed) = (Secret::new(content.trim()), Secret::new(content));
        let mut verifiers = user.into_iter().flat_map(User::verifiers);
        if verifiers.any(|(hash, verifier)| verifier.accepts(hash, password.expose())) {
            return;
        }
        // No flush on the control core: a file that comes back is compared again at the start.
        match fs::remove_file(self.folder.join(FILE)) {
            Ok(()) => tracing::info!("{FILE} was removed: its password no longer logs in"),
            Err(error) => tracing::warn!(%error, "{FILE} is out of date and cannot be removed"),
        }
    }
}

/// The password in the file, which an interrupted start may have left.
fn password(folder: &Path) -> io::Result<String> {
    let path = password_file(folder);
    match fs::read_to_string(&path) {
        Ok(text) if !text.trim().is_empty() => return Ok(text.trim().to_owned()),
        Ok(_) => {}
        Err(error) if error.kind() == io::ErrorKind::NotFound => {}
        Err(error) => return Err(error),
    }
    let password = secrets::password()?;
    let mut options = OpenOptions::new();
    let mut file = options
        .write(true)
        .create(true)
        .truncate(true)
        .mode(0o600)
        .open(path)?;
    writeln!(file, "{password}")?;
    file.sync_all()?;
    File::open(folder)?.sync_all()?;
    Ok(password)
}
