//! `rapidmq restore`: a new data directory from a backup.
//!
//! Owns: the choice of the backup, the plan, and the identity of the new node.
//! Never: writes before the plan is accepted; passes over a newer backup because it is damaged.
//! Invariants: the new node has a new cluster id, so its backups never mix with those of the old one.
//! Source: docs/backup.md#after-a-restore, ADR-0032.

use std::io::{self, IsTerminal as _};
use std::path::PathBuf;

use api::audit::AUDIT_TOPIC;
use broker::BrokerConfig;
use broker::metadata::codec::decode_image;
use broker::metadata::restored::Restoring;
use broker::metadata::{Image, TopicSettings, shard_of};
use clap::Args;
use model::ids::{BrokerId, TopicId, uuid_text};
use model::time::words::{date_text, moment_ms};
use mover::format::{Backup, Topic};
use mover::{Error, Reading, Target};
use serde_json::json;
use shards::disk::DirectoryLock;
use storage::format::superblock::Superblock;

use super::backup::select::{self, Found, Topics};
use super::backup::{size, total_bytes};
use super::clock;
use super::failure::{Failure, Kind};
use super::output::{self, Format, Listing};
use crate::secrets;

#[derive(Debug, Args)]
pub(crate) struct Restore {
    /// Folder of the backups: a path or a file:// URL.
    #[arg(value_parser = select::folder)]
    folder: PathBuf,
    /// The new data directory; it must be empty or missing.
    #[arg(
        long,
        env = "RAPIDMQ_DATA_DIR",
        default_value = "rapidmq-data",
        value_name = "DIR"
    )]
    data_dir: PathBuf,
    /// Id of a backup, or a name for the newest of that name. Without it, the newest backup of the whole node or of --topics.
    #[arg(long, value_name = "NAME")]
    backup: Option<String>,
    /// Take the newest backup that is not younger than this: 2026-12-25T03:00 (UTC), -2h, or milliseconds.
    #[arg(long, value_name = "TIME", allow_hyphen_values = true, value_parser = time_ms)]
    at: Option<i64>,
    #[command(flatten)]
    topics: Topics,
    /// Data cores of the new directory; those of the saved node without it.
    #[arg(long, value_parser = clap::value_parser!(u16).range(1..=512))]
    cores: Option<u16>,
    /// Set retention.ms and retention.bytes of the restored topics to -1, so that the broker keeps old records.
    #[arg(long)]
    no_retention: bool,
    /// Show the plan only.
    #[arg(long, conflicts_with = "yes")]
    dry_run: bool,
    /// Do not ask after the plan.
    #[arg(long)]
    yes: bool,
    /// Output format of the plan.
    #[arg(long, value_enum, default_value_t = Format::Table)]
    output: Format,
}

/// Milliseconds count here, so that the time that `backup list` shows finds its backup.
fn time_ms(text: &str) -> Result<i64, &'static str> {
    let fraction = text
        .trim_end_matches('Z')
        .split_once('.')
        .map_or("", |(_, fraction)| fraction);
    let parts =
        moment_ms(text, clock::wall_ms()).zip(format!("{fraction:0<3.3}").parse::<u16>().ok());
    parts
        .map(|(whole, millis)| whole + i64::from(millis))
        .ok_or("write 2026-12-25T03:00 (UTC), -2h, or milliseconds since 1970")
}

/// Runs the verb.
///
/// # Errors
/// No backup fits, it is damaged, or the directory cannot be used.
pub(crate) fn run(args: &Restore) -> Result<(), Failure> {
    let (found, mut backup) = choose(args)?;
    let reading = found.folder.read()?;
    args.topics
        .retain(&mut backup.topics, |topic| (&topic.name, topic.id.0));
    backup.node.cores = args.cores.unwrap_or(backup.node.cores);
    let image = image(args, &found, &backup)?;
    output::read_or_not(show_plan(args, &found, &backup, &image))?;
    if args.dry_run {
        return Ok(());
    }
    Target::check(&args.data_dir)?;
    if !args.yes && !is_confirmed()? {
        return Err(Failure::new(Kind::Usage, "nothing was restored")
            .why("the plan was not confirmed")
            .fix("add --yes"));
    }
    write(args, &reading, &backup, &image)?;
    let broker = backup.node.broker;
    let flag = (broker != BrokerConfig::default().broker.get())
        .then(|| format!(" --set broker-id={broker}"));
    output::remark(&format!(
        "restored; start it with the old node's configuration: rapidmq serve -c FILE --data-dir {}{}",
        args.data_dir.display(),
        flag.unwrap_or_default()
    ));
    Ok(())
}

fn choose(args: &Restore) -> Result<(Found, Backup), Failure> {
    let mut all = select::some(&args.folder, args.backup.as_deref())?;
    all.retain(|one| args.at.is_none_or(|at| !one.id.is_after(at)));
    // After a loss, the newest backup may be that of an empty node which took the old one's place.
    if !all.is_sorted_by(|one, next| one.folder == next.folder) {
        return Err(Failure::new(Kind::Usage, "nothing was restored")
            .why(format!("{} has backups of several clusters", args.folder.display()))
            .fix("give --backup a whole id from `rapidmq backup list`, or name the subfolder of one cluster"));
    }
    let mut why = "every backup is younger than --at".to_owned();
    while let Some(found) = all.pop() {
        let backup = found.folder.backup(&found.id)?;
        let names = backup
            .topics
            .iter()
            .filter(|topic| !topic.internal)
            .map(|topic| &topic.name);
        if let Some(pattern) = args.topics.unmatched(&names) {
            why = format!("no saved topic matches `{pattern}`");
        } else if args.backup.is_none()
            && !backup.patterns.is_empty()
            && backup.patterns != args.topics.patterns()
        {
            // It might have only some of the wanted topics.
            why = format!("{} has only some topics; choose it with --backup", found.id);
        } else {
            return Ok((found, backup));
        }
    }
    Err(select::none(&args.folder).why(why))
}

fn image(args: &Restore, found: &Found, backup: &Backup) -> Result<Image, Failure> {
    let damaged = |why: String| Error::Damaged {
        path: found.folder.path().to_owned(),
        why,
    };
    let saved = decode_image(&found.folder.metadata(backup)?);
    let saved = saved
        .map_err(|error| damaged(format!("this release cannot read the metadata: {error}")))?;
    let id = |topic: &Topic| TopicId::from_bytes(topic.id.0);
    for topic in &backup.topics {
        let known = saved
            .topic_by_name(&topic.name)
            .or_else(|| saved.side_by_name(&topic.name))
            .map(|known| (known.id, known.partitions.len()));
        if known != Some((id(topic), topic.partitions.len())) {
            return Err(
                damaged(format!("topic {:?} differs from the metadata", topic.name)).into(),
            );
        }
    }
    Ok(saved.restored(&Restoring {
        broker: BrokerId::new(backup.node.broker),
        topics: backup.topics.iter().map(id).collect(),
        lifts_retention: args.no_retention,
        random: u32::from_le_bytes(secrets::random()?),
    }))
}

fn show_plan(args: &Restore, found: &Found, backup: &Backup, image: &Image) -> Result<(), Failure> {
    output::remark(&format!(
        "plan: restore {} into {}: {}, {} core(s), with users, ACLs, quotas and group positions",
        found.id,
        args.data_dir.display(),
        size(total_bytes(&backup.topics)),
        backup.node.cores,
    ));
    let row = |topic: &Topic| {
        let offsets = topic
            .partitions
            .iter()
            .map(|one| one.end - one.start)
            .fold(0, u64::saturating_add);
        let newest = topic.newest_ms.map(|(_, newest)| date_text(newest));
        vec![
            json!(topic.name),
            json!(topic.partitions.len()),
            json!(offsets),
            json!(topic.bytes),
            json!(newest),
        ]
    };
    let columns = &["topic", "partitions", "offsets", "bytes", "newest"];
    let shown = output::listing(
        &Listing {
            columns,
            rows: backup.topics.iter().map(row).collect(),
        },
        args.output,
    );
    for topic in backup
        .topics
        .iter()
        .filter(|topic| has_expired_records(topic, image))
    {
        let name = &topic.name;
        output::remark(&format!(
            "warning: `{name}` has records beyond its retention, which the broker will delete; --no-retention keeps them"
        ));
    }
    if image.topic_by_name(AUDIT_TOPIC).is_some() {
        output::remark(
            "note: no backup has the file audit-key; copy it into the directory before the first start. If the password of admin is lost, create the file reset-admin there",
        );
    }
    shown
}

/// The configuration file is not known here, so a topic without a retention of its own goes by the built-in default.
fn has_expired_records(topic: &Topic, image: &Image) -> bool {
    let state = image
        .topic_by_name(&topic.name)
        .filter(|state| !state.is_internal);
    let settings = state.map(|state| TopicSettings::from(state, image, &BrokerConfig::default()));
    let retention_ms = settings
        .filter(|settings| settings.is_deleting)
        .and_then(|settings| settings.log.retention_ms);
    let limit_ms =
        retention_ms.map(|retention| clock::wall_ms().saturating_sub_unsigned(retention));
    topic
        .newest_ms
        .zip(limit_ms)
        .is_some_and(|((oldest, _), limit)| oldest < limit)
}

fn is_confirmed() -> io::Result<bool> {
    let mut answer = String::new();
    if io::stdin().is_terminal() {
        output::remark("Restore this? [y/N]");
        io::stdin().read_line(&mut answer)?;
    }
    Ok(["y", "yes"].contains(&answer.trim().to_lowercase().as_str()))
}

fn write(args: &Restore, from: &Reading, backup: &Backup, image: &Image) -> Result<(), Failure> {
    let directory = &args.data_dir;
    let unusable = |why: String| {
        Failure::new(
            Kind::Failed,
            format!("{} cannot be written", directory.display()),
        )
        .why(why)
        .fix("remove the cause and run the restore again, or choose another --data-dir")
    };
    let _lock = DirectoryLock::acquire(directory).map_err(|error| unusable(error.to_string()))?;
    let (broker, cluster, shards) = (
        BrokerId::new(backup.node.broker),
        secrets::random()?,
        backup.node.cores,
    );
    let superblock = Superblock {
        sequence: 1,
        disk: secrets::random()?,
        cluster,
        broker,
        shards,
        created_ms: clock::wall_ms(),
    };
    let mut target = Target::begin(
        directory,
        superblock,
        u64::from_le_bytes(secrets::random()?),
    )?;
    for topic in &backup.topics {
        target.add_topic(from, topic, |tp| shard_of(tp.topic, tp.partition, shards))?;
    }
    control::seed(directory, broker, &uuid_text(&cluster), image)
        .map_err(|error| unusable(error.to_string()))?;
    // A node with a few topics is a scratch copy, which should not alert anybody.
    let is_whole = args.topics.is_whole_node() && backup.patterns.is_empty();
    Ok(target.finish(backup.node.alerts.as_deref().filter(|_| is_whole))?)
}
