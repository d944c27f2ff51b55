//! Translates the keys `login.*` and `oauth.*` for the broker.
//!
//! Owns: which combinations are refused before the start.
//! Never: uses the network; repeats a URL, which may hold a password.
//! Invariants: an identity provider has an issuer, an audience and keys, or there is none.
//! Source: docs/design/security.md#authentication, docs/design/security.md#defaults.

use std::sync::Arc;
use std::time::Duration;

use api::access::ANONYMOUS;
use api::login::Mechanism;
use broker::login::LoginConfig;
use crypto::jwt::{KeySet, Rules};
use ureq::http::Uri;
use ureq::tls::{PemItem, RootCerts};

use crate::boot::provider::{Provider, Source};
use crate::boot::{FIRST_USER, GivenPassword, ServeConfig};
use crate::cli::failure::{Failure, Kind};
use crate::config::{Settings, nearest_word};

/// Clients renew a little before the end, and two renewals are a second apart.
const SESSION_MIN: Duration = Duration::from_secs(2);
/// With the longest name of a token it fits into an ACL entry.
const PREFIX_BYTES_MAX: usize = 32;
const NEEDED: [&str; 3] = ["oauth.issuer", "oauth.audience", "oauth.keys"];

/// Adds the settings of logins to a configuration whose listeners are known.
///
/// # Errors
/// A value is wrong, or no client could log in with these values.
pub(super) fn configure(
    mut config: ServeConfig,
    settings: &Settings,
) -> Result<ServeConfig, Failure> {
    config.mechanisms = mechanisms(settings)?;
    config.provider = provider(settings)?.map(Arc::new);
    config.admin_password = admin_password(&config, settings)?.map(Arc::new);
    check_offers(&config)?;
    let session = Duration::from_millis(settings.number("login.max-session"));
    if !session.is_zero() && session < SESSION_MIN {
        return Err(
            usage("login.max-session is too short for clients to renew in time")
                .fix("give at least 2s, or 0 for no limit"),
        );
    }
    let name_prefix = settings.text("oauth.name-prefix").to_owned();
    if name_prefix.len() > PREFIX_BYTES_MAX {
        return Err(usage("oauth.name-prefix is too long")
            .fix(format!("give at most {PREFIX_BYTES_MAX} bytes")));
    }
    let mut reserved_names = [FIRST_USER, ANONYMOUS, "*"].map(str::to_owned).to_vec();
    // A super user whose name has the prefix is meant to come from the provider.
    if name_prefix.is_empty() {
        reserved_names.extend_from_slice(&config.broker.access.super_users);
    }
    config.broker.login = LoginConfig {
        session_max: (!session.is_zero()).then_some(session),
        provider: config.provider.clone().map(|provider| provider as _),
        name_prefix,
        reserved_names,
    };
    Ok(config)
}

fn admin_password(
    config: &ServeConfig,
    settings: &Settings,
) -> Result<Option<GivenPassword>, Failure> {
    const KEY: &str = "login.admin-password-file";
    let Some(file) = settings.optional(KEY) else {
        return Ok(None);
    };
    if !config.login {
        return Err(
            usage(format!("{KEY} is set, but no listener asks for a password")).fix("add --login"),
        );
    }
    let password = crate::cli::password_in(&file.into());
    let password = password.map_err(|failure| {
        failure
            .within(KEY)
            .fix("name a readable file whose first line is the password")
    })?;
    Ok(Some(GivenPassword::new(password)))
}

fn check_offers(config: &ServeConfig) -> Result<(), Failure> {
    let mut has_bearer = false;
    for listener in config.listeners.iter().filter(|one| one.login.has_sasl()) {
        let offered = listener.mechanisms(config);
        if offered.is_empty() {
            return Err(usage(format!(
                "the listener on {} has no mechanism to log in with",
                listener.address
            ))
            .why("it offers those of login.mechanisms, and PLAIN and OAUTHBEARER only with TLS")
            .fix("add SCRAM-SHA-512 to login.mechanisms"));
        }
        has_bearer |= offered.contains(&Mechanism::OAuthBearer);
    }
    if config.provider.is_some() && !has_bearer {
        return Err(
            usage("oauth.keys is set, but no listener offers OAUTHBEARER")
                .fix("start with --login and --tls DIR, and keep OAUTHBEARER in login.mechanisms"),
        );
    }
    Ok(())
}

fn usage(what: impl Into<String>) -> Failure {
    Failure::new(Kind::Usage, what)
}

fn list<'a>(settings: &'a Settings, key: &str) -> impl Iterator<Item = &'a str> {
    settings
        .text(key)
        .split(',')
        .map(str::trim)
        .filter(|item| !item.is_empty())
}

fn mechanisms(settings: &Settings) -> Result<Vec<Mechanism>, Failure> {
    let known = list(settings, "login.mechanisms").map(|name| {
        Mechanism::find(&name.to_ascii_uppercase()).ok_or_else(|| {
            let all = Mechanism::ALL.map(Mechanism::name);
            let meant = nearest_word(name, &all).map(|meant| format!("; did you mean `{meant}`?"));
            usage(format!(
                "login.mechanisms names `{name}`, which this broker does not have"
            ))
            .fix(format!(
                "choose among {}{}",
                all.join(", "),
                meant.unwrap_or_default()
            ))
        })
    });
    known.collect()
}

fn provider(settings: &Settings) -> Result<Option<Provider>, Failure> {
    if NEEDED.iter().all(|key| settings.optional(key).is_none()) {
        return Ok(None);
    }
    if let Some(missing) = NEEDED
        .iter()
        .find(|key| list(settings, key).next().is_none())
    {
        return Err(usage(format!("{missing} is missing"))
            .why("a token counts only if its signature, issuer and audience are checked")
            .fix(format!("set all of {}", NEEDED.join(", "))));
    }
    let rules = Rules {
        issuer: settings.text("oauth.issuer").to_owned(),
        audiences: list(settings, "oauth.audience")
            .map(str::to_owned)
            .collect(),
        name_claim: settings.text("oauth.name-claim").to_owned(),
        roles_claim: settings.text("oauth.roles-claim").to_owned(),
        roles: list(settings, "oauth.roles")
            .map(role)
            .collect::<Result<_, _>>()?,
    };
    let (source, keys) = source(settings)?;
    let refresh = Duration::from_millis(settings.number("oauth.refresh"));
    Ok(Some(Provider::new(rules, source, refresh, keys)))
}

fn role(pair: &str) -> Result<(String, String), Failure> {
    match pair.rsplit_once('=') {
        Some((value, role)) if !value.is_empty() && !role.is_empty() => {
            Ok((value.trim().to_owned(), role.trim().to_owned()))
        }
        _ => Err(usage(format!("`{pair}` in oauth.roles is not VALUE=ROLE"))
            .fix("for example oauth.roles = \"platform=admin,ingest=producer\"")),
    }
}

/// A file is read at once, so that a wrong one stops the start.
fn source(settings: &Settings) -> Result<(Source, Option<KeySet>), Failure> {
    const FIX: &str = "give the provider's jwks_uri, or the path of a file with a copy of it";
    let text = settings.text("oauth.keys");
    if text.contains("://") {
        let is_safe = |url: &Uri| {
            url.scheme_str() == Some("https")
                && url
                    .authority()
                    .is_some_and(|host| !host.as_str().contains('@'))
        };
        let url = text.parse().ok().filter(is_safe).ok_or_else(|| {
            usage("oauth.keys is not an https URL without user and password")
                .why("an attacker who can change the keys on their way can log in under any name")
                .fix(FIX)
        })?;
        return Ok((Source::Url(url, roots(settings)?), None));
    }
    let source = Source::File(text.into());
    let why = match source.read() {
        Ok(keys) if keys.count() > 0 => return Ok((source, Some(keys))),
        Ok(_) => "it has no key for RS256, PS256, ES256, ES384 or EdDSA".to_owned(),
        Err(error) => error.to_string(),
    };
    Err(
        usage(format!("the file {text} of oauth.keys cannot be used"))
            .why(why)
            .fix(FIX),
    )
}

fn roots(settings: &Settings) -> Result<RootCerts, Failure> {
    let Some(file) = settings.optional("oauth.authority") else {
        return Ok(RootCerts::PlatformVerifier);
    };
    let pem = crate::cli::read(&file.into())?;
    let certificates =
        ureq::tls::parse_pem(&pem)
            .map_while(Result::ok)
            .filter_map(|item| match item {
                PemItem::Certificate(certificate) => Some(certificate),
                _ => None,
            });
    let certificates: Vec<_> = certificates.collect();
    if certificates.is_empty() {
        return Err(usage(format!(
            "the file {file} of oauth.authority has no certificate"
        ))
        .fix("give the PEM file of the authority that signed the provider's certificate"));
    }
    Ok(RootCerts::new_with_certs(&certificates))
}
