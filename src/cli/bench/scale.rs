//! `rapidmq bench scale`: every mix of pattern, record size and number of connections, one after the other.
//!
//! Owns: its flags, the brokers that it starts for `--cores`.
//! Never: leaves a topic, a broker or a directory behind that it made.
//! Invariants: completed measurements are reported even if a later one fails.
//! Source: docs/design/gateway.md#console.

use std::fs;
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};
use std::sync::Arc;
use std::sync::atomic::{AtomicU32, Ordering};
use std::thread;
use std::time::Duration;

use clap::{Args, ValueEnum, value_parser};
use rapidmq_perf::bench::{self as engine, Target};
use rapidmq_perf::load::Load;
use rapidmq_perf::scale::{self, Pattern, Step};
use rustix::process::{Pid, Signal, kill_process, nice};
use serde_json::{Value, json};
use signal_hook::consts::{SIGINT, SIGTERM};
use signal_hook::iterator::Signals;
use tempfile::TempDir;

use super::{acks, drop_topic, failure, judge, milliseconds, wrong};
use crate::cli::failure::{Failure, Kind};
use crate::cli::output::{self, Format};
use crate::cli::{Remote, clock};

/// Startup timeout of a spawned broker.
const START_TIME_MAX: Duration = Duration::from_secs(60);
/// The polling interval while it starts.
const LOOK: Duration = Duration::from_millis(20);
/// Lowest priority.
const NICEST: i32 = 19;

#[derive(Clone, Copy, Debug, ValueEnum)]
enum Pick {
    Steady,
    Pipeline,
    Batches,
    Delivery,
    FanOut,
}

impl From<Pick> for Pattern {
    fn from(pick: Pick) -> Self {
        match pick {
            Pick::Steady => Self::Steady,
            Pick::Pipeline => Self::Pipeline,
            Pick::Batches => Self::Batches,
            Pick::Delivery => Self::Delivery,
            Pick::FanOut => Self::FanOut,
        }
    }
}

#[derive(Debug, Args)]
pub(crate) struct Scale {
    /// Client patterns, comma separated.
    #[arg(
        long,
        value_enum,
        value_delimiter = ',',
        default_value = "steady,pipeline,batches,delivery,fan-out"
    )]
    pattern: Vec<Pick>,
    /// Value sizes in bytes, comma separated.
    #[arg(
        short = 's',
        long,
        value_delimiter = ',',
        default_value = "100,1024,10240,102400",
        value_name = "BYTES"
    )]
    record_size: Vec<usize>,
    /// Numbers of producing connections, comma separated. With three or more, a limit is projected.
    #[arg(
        short,
        long,
        value_delimiter = ',',
        default_value = "1,8",
        value_name = "COUNT"
    )]
    connections: Vec<usize>,
    /// Numbers of data cores; a separate broker is started for each, instead of using --bootstrap.
    #[arg(long, value_delimiter = ',', value_name = "COUNT", value_parser = value_parser!(u16).range(1..=1024))]
    cores: Vec<u16>,
    /// Topic that is created for each measurement and removed after it.
    #[arg(short, long)]
    topic: Option<String>,
    /// Partitions of the topic.
    #[arg(short, long, default_value_t = 8)]
    partitions: u32,
    /// Acknowledgement: all, 1 or 0.
    #[arg(short, long, default_value = "all")]
    acks: String,
    /// Length of each measurement.
    #[arg(short, long, default_value = "2s", value_name = "DURATION")]
    duration: String,
    /// Time before each measurement.
    #[arg(long, default_value = "500ms", value_name = "DURATION")]
    warmup: String,
    /// Price of the machine, for any period and currency; it is divided by the measured capacity.
    #[arg(long)]
    price: Option<f64>,
    /// Process of the broker on this machine, for its CPU time.
    #[arg(long, value_name = "PID")]
    pid: Option<u32>,
    /// Run with the lowest priority, so that everything else on this machine comes first.
    #[arg(long)]
    nice: bool,
    /// Write the result here too; its name ends in .json, .csv or .html.
    #[arg(long, value_name = "FILE")]
    report: Option<PathBuf>,
    #[command(flatten)]
    remote: Remote,
}

/// Runs `bench scale`.
///
/// # Errors
/// A load makes no sense, the broker refuses or is gone, or acknowledged records are missing.
pub(super) fn run(args: &Scale) -> Result<(), Failure> {
    let form = args.report.as_deref().map(form_of).transpose()?;
    if args.nice {
        nice(NICEST).map_err(|error| Failure::from(std::io::Error::from(error)))?;
    }
    let loads = loads(args)?;
    let mut steps = Vec::new();
    let measured = measure(args, &loads, &mut steps);
    // Report completed measurements even if the next load failed.
    if !steps.is_empty() {
        if let (Some(path), Some(form)) = (&args.report, form) {
            fs::write(path, form(&steps, args.price)?)?;
        }
        print_results(args, &steps)?;
    }
    measured
}

fn topic_of(args: &Scale) -> String {
    let made = || format!("rapidmq-bench-{}", std::process::id());
    args.topic.clone().unwrap_or_else(made)
}

fn loads(args: &Scale) -> Result<Vec<(Pattern, Load)>, Failure> {
    let common = Load {
        topic: topic_of(args),
        partitions: args.partitions,
        acks: acks(&args.acks)?,
        duration_ms: milliseconds(&args.duration)?,
        warmup_ms: milliseconds(&args.warmup)?,
        ..Load::default()
    };
    let mut loads = Vec::new();
    for pattern in args.pattern.iter().copied().map(Pattern::from) {
        for size in &args.record_size {
            for connections in &args.connections {
                let load = pattern.load(*size, *connections, &common);
                // Validate all loads before running any.
                load.check().map_err(failure)?;
                loads.push((pattern, load));
            }
        }
    }
    Ok(loads)
}

fn measure(args: &Scale, loads: &[(Pattern, Load)], steps: &mut Vec<Step>) -> Result<(), Failure> {
    if args.cores.is_empty() {
        let target = args.remote.target(args.pid)?;
        let (stopped, topic) = (target.clone(), topic_of(args));
        when_stopped(move || drop(drop_topic(&stopped, &topic)))?;
        return climb((args, loads), &target, None, steps);
    }
    // Below the present directory: the one for temporary files is often memory.
    let directory = TempDir::with_prefix_in("rapidmq-bench-", ".")?;
    let running = Arc::new(AtomicU32::new(0));
    let (process, path) = (Arc::clone(&running), directory.path().to_owned());
    when_stopped(move || {
        kill(process.load(Ordering::Acquire));
        // A directory that cannot be removed stays visible to the user.
        fs::remove_dir_all(path).ok();
    })?;
    for cores in &args.cores {
        let own = Own::start(*cores, &directory, &running)?;
        climb(
            (args, loads),
            &own.target()?,
            Some(usize::from(*cores)),
            steps,
        )?;
    }
    Ok(())
}

fn climb(
    (args, loads): (&Scale, &[(Pattern, Load)]),
    target: &Target,
    cores: Option<usize>,
    steps: &mut Vec<Step>,
) -> Result<(), Failure> {
    for (pattern, load) in loads {
        let report = engine::bench(load, target);
        let removed = drop_topic(target, &load.topic);
        let report = report.map_err(failure)?;
        let step = Step::of(*pattern, load, cores, &report);
        match args.remote.output {
            // A program that reads along need not wait for the end.
            Format::Json => output::line(&text(&step)?)?,
            _ => output::remark(&scale::line(&step)),
        }
        steps.push(step);
        removed?;
        judge(&report)?;
    }
    Ok(())
}

fn print_results(args: &Scale, steps: &[Step]) -> Result<(), Failure> {
    output::read_or_not(match args.remote.output {
        Format::Json => Ok(()),
        Format::Table | Format::Name => output::line(&scale::table(steps, args.price)),
        Format::Yaml => output::document(&whole(steps, args.price), Format::Yaml),
    })
}

fn whole(steps: &[Step], price: Option<f64>) -> Value {
    json!({ "steps": steps, "summary": scale::summary(steps, price) })
}

fn text(value: &impl serde::Serialize) -> Result<String, Failure> {
    serde_json::to_string(value).map_err(|error| wrong(&error))
}

type Form = fn(&[Step], Option<f64>) -> Result<String, Failure>;

/// The form that a file's name asks for.
fn form_of(path: &Path) -> Result<Form, Failure> {
    match path.extension().and_then(|end| end.to_str()) {
        Some("json") => Ok(|steps, price| text(&whole(steps, price))),
        Some("csv") => Ok(|steps, _| Ok(scale::csv(steps))),
        Some("html") => Ok(|steps, price| Ok(scale::page(steps, price))),
        _ => {
            let what = format!("{} has an unsupported report format", path.display());
            Err(Failure::new(Kind::Usage, what).fix("use a name that ends in .json, .csv or .html"))
        }
    }
}

/// Runs this cleanup and exits if the command is interrupted.
fn when_stopped(clean: impl FnOnce() + Send + 'static) -> Result<(), Failure> {
    let mut signals = Signals::new([SIGINT, SIGTERM])?;
    let listener = thread::Builder::new().name("rapidmq-signals".to_owned());
    listener.spawn(move || {
        if let Some(signal) = signals.forever().next() {
            clean();
            std::process::exit(128 + signal);
        }
    })?;
    Ok(())
}

fn kill(process: u32) {
    let process = i32::try_from(process).ok().and_then(Pid::from_raw);
    process.map(|process| kill_process(process, Signal::KILL).ok());
}

/// A broker that lives as long as its measurements.
struct Own<'a> {
    process: Child,
    directory: PathBuf,
    /// Its process id while it runs.
    running: &'a AtomicU32,
}

impl<'a> Own<'a> {
    fn start(cores: u16, all: &TempDir, running: &'a AtomicU32) -> Result<Self, Failure> {
        let directory = all.path().join(cores.to_string());
        fs::create_dir(&directory)?;
        let log = fs::File::create(directory.join("log"))?;
        let process = Command::new(std::env::current_exe()?)
            .arg("serve")
            .arg("--data-dir")
            .arg(directory.join("data"))
            .args(["--kafka-listen", "127.0.0.1:0", "--http-listen", "off"])
            .args(["--cores", &cores.to_string()])
            .arg("--ready-file")
            .arg(directory.join("ready"))
            .stdin(Stdio::null())
            .stdout(log.try_clone()?)
            .stderr(log)
            .spawn()?;
        running.store(process.id(), Ordering::Release);
        Ok(Self {
            process,
            directory,
            running,
        })
    }

    /// Waits until it serves and returns its address.
    fn target(&self) -> Result<Target, Failure> {
        let ready = self.directory.join("ready");
        let until = clock::now() + START_TIME_MAX;
        let address = loop {
            let said = fs::read_to_string(&ready).ok();
            let said = said.and_then(|text| serde_json::from_str::<Value>(&text).ok());
            if let Some(address) = said.as_ref().and_then(|said| said["kafka"].as_str()) {
                break address.to_owned();
            }
            if clock::now() > until
                || !Path::new(&format!("/proc/{}/exe", self.process.id())).exists()
            {
                let log = fs::read_to_string(self.directory.join("log"));
                let log = log.unwrap_or_default();
                return Err(Failure::new(
                    Kind::Failed,
                    "a broker for the measurement did not start",
                )
                .why(log.trim()));
            }
            clock::pause(LOOK);
        };
        Ok(Target {
            name: "rapidmq".to_owned(),
            address,
            pid: Some(self.process.id()),
            directory: None,
            dial: None,
        })
    }
}

impl Drop for Own<'_> {
    fn drop(&mut self) {
        self.running.store(0, Ordering::Release);
        // Its data goes with the directory, so it need not stop in order.
        self.process.kill().ok();
        self.process.wait().ok();
        fs::remove_dir_all(&self.directory).ok();
    }
}
