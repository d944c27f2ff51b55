//! `rapidmq context`: named clusters, which save typing addresses and prevent mix-ups.
//!
//! Owns: the file `rapidmq/contexts.toml` in the user's configuration folder; which cluster a verb talks to.
//! Never: holds a password.
//! Invariants: a flag or variable of a verb overrides the context that is used.
//! Source: docs/design/interface.md#contexts.

use std::collections::BTreeMap;
use std::io::{self, BufRead, IsTerminal};
use std::path::{Path, PathBuf};
use std::{env, fs};

use clap::{Args, Subcommand, ValueEnum};
use serde::{Deserialize, Serialize};
use serde_json::json;

use super::failure::{Failure, Kind};
use super::output::{self, Format, Listing};

/// Where a broker on this machine listens.
const KAFKA: &str = "127.0.0.1:9092";
const HTTP: &str = "http://127.0.0.1:9494";

#[derive(Debug, Subcommand)]
pub(crate) enum Verb {
    /// Add a cluster, or change one.
    Add(Add),
    /// Use a cluster from now on; `-` goes back to the one before.
    Use {
        /// Its name.
        name: String,
    },
    /// List the clusters.
    #[command(alias = "list")]
    Ls {
        /// Output format.
        #[arg(long, value_enum, default_value_t = Format::Table)]
        output: Format,
    },
    /// Forget a cluster.
    Rm {
        /// Its name.
        name: String,
    },
}

#[derive(Debug, Args)]
pub(crate) struct Add {
    /// Name.
    name: String,
    /// Addresses of its brokers, comma separated.
    #[arg(short = 'b', long, value_name = "HOST:PORT", default_value = KAFKA)]
    bootstrap: String,
    /// Its HTTP address; defaults to port 9494 of its first broker, if that has port 9092.
    #[arg(long, value_name = "URL")]
    http: Option<String>,
    /// Certificate authority of its brokers (PEM); enables TLS.
    #[arg(long, value_name = "FILE")]
    authority: Option<PathBuf>,
    /// Name to log in with there.
    #[arg(long = "as", value_name = "NAME", requires = "password_file")]
    login: Option<String>,
    /// File with the password of that user, or with an access token.
    #[arg(long, visible_alias = "token-file", value_name = "FILE")]
    password_file: Option<PathBuf>,
    /// Colour in which its name is shown.
    #[arg(long, value_enum)]
    colour: Option<Colour>,
    /// Ask for confirmation before deleting or moving anything.
    #[arg(long)]
    production: bool,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, ValueEnum)]
#[serde(rename_all = "lowercase")]
pub(crate) enum Colour {
    /// Blue.
    Blue,
    /// Green.
    Green,
    /// Yellow.
    Yellow,
    /// Red.
    Red,
    /// Purple.
    Purple,
}

impl Colour {
    /// The terminal escape code of the colour.
    const fn code(self) -> &'static str {
        match self {
            Self::Blue => "\x1b[34m",
            Self::Green => "\x1b[32m",
            Self::Yellow => "\x1b[33m",
            Self::Red => "\x1b[31m",
            Self::Purple => "\x1b[35m",
        }
    }
}

/// One cluster.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub(crate) struct Context {
    pub(crate) bootstrap: String,
    pub(crate) http: String,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) authority: Option<PathBuf>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) user: Option<String>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) password_file: Option<PathBuf>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    colour: Option<Colour>,
    #[serde(default)]
    production: bool,
}

#[derive(Debug, Default, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
struct File {
    /// The current and the previous context.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    current: String,
    #[serde(default, skip_serializing_if = "String::is_empty")]
    previous: String,
    #[serde(default)]
    contexts: BTreeMap<String, Context>,
}

fn path() -> Result<PathBuf, Failure> {
    let folder = env::var_os("XDG_CONFIG_HOME").map(PathBuf::from);
    let folder = folder.filter(|folder| folder.is_absolute());
    let home = || env::var_os("HOME").map(|home| PathBuf::from(home).join(".config"));
    let folder = folder.or_else(home).ok_or_else(|| {
        Failure::new(Kind::Usage, "there is no home folder for contexts")
            .fix("set HOME or XDG_CONFIG_HOME")
    })?;
    Ok(folder.join("rapidmq/contexts.toml"))
}

impl File {
    fn read() -> Result<Self, Failure> {
        let Ok(path) = path() else {
            return Ok(Self::default());
        };
        let text = match fs::read_to_string(&path) {
            Ok(text) => text,
            Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(Self::default()),
            Err(error) => return Err(error.into()),
        };
        toml::from_str(&text).map_err(|error| {
            let what = format!("{} is not understood", path.display());
            Failure::new(Kind::Usage, what)
                .why(error.to_string())
                .fix("correct it, or remove it and add the contexts again")
        })
    }

    fn write(&self) -> Result<(), Failure> {
        let path = path()?;
        if let Some(folder) = path.parent() {
            fs::create_dir_all(folder)?;
        }
        let text =
            toml::to_string(self).map_err(|error| Failure::new(Kind::Failed, error.to_string()))?;
        // Replace the file atomically: another command may be reading it.
        let next = path.with_extension("next");
        fs::write(&next, text)?;
        Ok(fs::rename(next, path)?)
    }

    fn find_context(&self, name: &str) -> Result<&Context, Failure> {
        self.contexts.get(name).ok_or_else(|| {
            let known: Vec<&str> = self.contexts.keys().map(String::as_str).collect();
            let fix = match known.is_empty() {
                true => "add it: rapidmq context add NAME -b HOST:PORT".to_owned(),
                false => format!("there are {}", known.join(", ")),
            };
            Failure::new(Kind::NotFound, format!("there is no context `{name}`")).fix(fix)
        })
    }
}

/// The cluster that a verb talks to unless it is told otherwise.
#[derive(Clone, Debug)]
pub(crate) struct Chosen {
    pub(crate) name: Option<String>,
    pub(crate) context: Context,
}

impl Chosen {
    /// The context of that name, or the one that is used, or a broker on this machine.
    ///
    /// # Errors
    /// There is no such context, or the file is not understood.
    pub(crate) fn of(name: Option<&str>) -> Result<Self, Failure> {
        let file = File::read()?;
        let name = name.unwrap_or(&file.current);
        if name.is_empty() {
            let context = Context {
                bootstrap: KAFKA.to_owned(),
                http: HTTP.to_owned(),
                authority: None,
                user: None,
                password_file: None,
                colour: None,
                production: false,
            };
            return Ok(Self {
                name: None,
                context,
            });
        }
        Ok(Self {
            context: file.find_context(name)?.clone(),
            name: Some(name.to_owned()),
        })
    }

    /// Its name in its colour, for terminals.
    pub(crate) fn shown(&self) -> String {
        let name = self.name.as_deref().unwrap_or(&self.context.bootstrap);
        match self.context.colour {
            Some(colour) if io::stdout().is_terminal() => format!("{}{name}\x1b[0m", colour.code()),
            _ => name.to_owned(),
        }
    }

    /// In production the user must type the resource's name or pass `--yes`.
    ///
    /// # Errors
    /// The user did not confirm.
    pub(crate) fn confirm(&self, what: &str, (name, is_sure): (&str, bool)) -> Result<(), Failure> {
        if !self.context.production || is_sure {
            return Ok(());
        }
        let cluster = self.name.as_deref().unwrap_or_default();
        let refused = || {
            Failure::new(
                Kind::Usage,
                format!("{cluster} is production: nothing was changed"),
            )
            .fix("add --yes if you mean it")
        };
        if !io::stdin().is_terminal() {
            return Err(refused());
        }
        output::remark(&format!(
            "{} is production. This {what}. Type {name} to go on:",
            self.shown()
        ));
        let mut typed = String::new();
        io::stdin().lock().read_line(&mut typed)?;
        match typed.trim() == name {
            true => Ok(()),
            false => Err(refused()),
        }
    }
}

/// The default must not be this machine: it would be sent the password of the other cluster.
/// A broker on another Kafka port often has a neighbour on 9494, so its address is left empty instead of guessed.
pub(super) fn http_of(bootstrap: &str) -> String {
    let first = bootstrap.split(',').next().unwrap_or_default().trim();
    let host = first.strip_suffix(":9092");
    host.map(|host| format!("http://{host}:9494"))
        .unwrap_or_default()
}

/// Contexts are used from other folders than this one.
fn from_anywhere(path: Option<&Path>) -> Result<Option<PathBuf>, Failure> {
    let named = |path: &Path| {
        fs::canonicalize(path).map_err(|error| {
            Failure::new(Kind::Usage, format!("{} cannot be read", path.display()))
                .why(error.to_string())
        })
    };
    path.map(named).transpose()
}

/// Runs `context`.
///
/// # Errors
/// There is no such context, or the file cannot be written.
pub(crate) fn run(verb: &Verb) -> Result<(), Failure> {
    let mut file = File::read()?;
    match verb {
        Verb::Ls { output } => return list(&file, *output),
        Verb::Add(args) => {
            let context = Context {
                bootstrap: args.bootstrap.clone(),
                http: args
                    .http
                    .clone()
                    .unwrap_or_else(|| http_of(&args.bootstrap)),
                authority: from_anywhere(args.authority.as_deref())?,
                user: args.login.clone(),
                password_file: from_anywhere(args.password_file.as_deref())?,
                colour: args.colour,
                production: args.production,
            };
            file.contexts.insert(args.name.clone(), context);
            if file.current.is_empty() {
                file.current.clone_from(&args.name);
            }
        }
        Verb::Use { name } => {
            let name = match name.as_str() {
                "-" => file.previous.clone(),
                name => name.to_owned(),
            };
            file.find_context(&name)?;
            file.previous = std::mem::replace(&mut file.current, name);
        }
        Verb::Rm { name } => {
            file.find_context(name)?;
            file.contexts.remove(name);
            for own in [&mut file.current, &mut file.previous] {
                if own == name {
                    own.clear();
                }
            }
        }
    }
    file.write()?;
    match file.current.as_str() {
        "" => output::line("a broker on this machine is used"),
        current => output::line(&format!("{current} is used")),
    }
}

fn list(file: &File, format: Format) -> Result<(), Failure> {
    let rows = file.contexts.iter().map(|(name, context)| {
        vec![
            json!(name),
            json!(if *name == file.current { "yes" } else { "" }),
            json!(context.bootstrap),
            json!(context.http),
            json!(context.production),
        ]
    });
    let listing = Listing {
        columns: &["name", "used", "bootstrap", "http", "production"],
        rows: rows.collect(),
    };
    output::listing(&listing, format)
}
