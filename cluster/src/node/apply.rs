//! Applying committed entries and snapshots.
//!
//! Owns: the image, this node's snapshots, and the comparison of state hashes.
//! Never: skips an entry that it cannot read.
//! Invariants: a delta is queued before every answer and notice that depends on it.
//! Source: docs/design/metadata.md#state-machine.

use std::sync::Arc;

use broker::controller::Event;
use broker::metadata::codec::{encode_image, levels};
use broker::metadata::membership::MembershipCommand;
use broker::metadata::{Change, MetadataCommand, MetadataResult};
use model::fatal::{Fatal, Reason};
use model::ids::MetaIndex;
use raft_host::{Entry, EntryKind, Position, Snapshot};

use super::Node;
use super::proposals::Asker;
use crate::directory::{apply_as, decode_entry_as, load_image_as};
use crate::frame::Verdict;
use crate::limits::HASH_ENTRIES_MIN;
use crate::ports::{Level, Output};

impl Node {
    /// Does the work that waited for the log's writes, once they are durable.
    pub(super) fn finish_ready(&mut self) {
        let Some(ready) = self.ready.take_if(|_| self.log_lane.is_idle()) else {
            return;
        };
        self.has_work = true;
        self.host.handle_persisted();
        let installed = ready
            .install
            .map_or(Ok(()), |snapshot| self.install(&snapshot));
        if let Err(fatal) = installed.and_then(|()| self.apply_all(&ready.committed)) {
            return self.fail(Output::Fatal(fatal));
        }
        self.send_raft(ready.messages_after);
        self.host.resume();
    }

    /// Finishes a snapshot that is durable, and begins one that is due.
    pub(super) fn advance_snapshot(&mut self) {
        if let Some(index) = self.snapshot.take_if(|_| self.snapshot_lane.is_idle()) {
            let removals = self.host.handle_snapshot_written();
            let count = removals.len();
            self.log(
                Level::Info,
                format!("metadata snapshot written: index {index}, {count} files removed"),
            );
            self.snapshot_lane.begin(self.now, removals, &mut self.out);
        }
        if self.snapshot_lane.is_idle() && self.host.is_snapshot_due() {
            assert_eq!(
                self.image.index().get(),
                self.host.applied(),
                "the image is the applied state"
            );
            self.snapshot = Some(self.host.applied());
            let write = self.host.plan_snapshot(encode_image(&self.image));
            self.snapshot_lane
                .begin(self.now, vec![write], &mut self.out);
        }
    }

    fn install(&mut self, snapshot: &Snapshot) -> Result<(), Fatal> {
        let index = snapshot.index;
        self.image = Arc::new(load_image_as(self.config.broker.release, snapshot)?);
        self.log(
            Level::Info,
            format!("metadata snapshot received: index {index}"),
        );
        self.publish(vec![Change::Everything]);
        self.skip_proposals(index);
        self.tell(Event::Image(Arc::clone(&self.image)));
        Ok(())
    }

    fn apply_all(&mut self, entries: &[Entry]) -> Result<(), Fatal> {
        if entries.is_empty() {
            return Ok(());
        }
        let (mut changes, mut results) = (Vec::new(), Vec::new());
        for entry in entries {
            let position = Position {
                index: entry.index,
                term: entry.term,
            };
            results.push((position, self.apply(entry, &mut changes)?));
            self.host.handle_applied(entry.index);
            if entry.kind == EntryKind::Configuration {
                self.log_configuration();
            }
            if self.image.membership().is_founded() {
                // The cores of all brokers then see the same sequence of images.
                self.publish(std::mem::take(&mut changes));
                self.hash_if_due();
            }
        }
        self.publish(changes);
        for (position, result) in results {
            self.resolve_proposals(position, result);
        }
        self.tell(Event::Image(Arc::clone(&self.image)));
        Ok(())
    }

    fn apply(
        &mut self,
        entry: &Entry,
        changes: &mut Vec<Change>,
    ) -> Result<Option<MetadataResult>, Fatal> {
        let index = MetaIndex::new(entry.index);
        let release = self.config.broker.release;
        let Some(command) = decode_entry_as(release, entry)? else {
            self.image = Arc::new(self.image.at(index));
            return Ok(None);
        };
        self.compare_hash(&command)?;
        let (image, result, more) = apply_as(release, &self.image, (index, &command))?;
        if more.contains(&Change::LevelRaised) && self.boot.is_started {
            let line = format!("the feature level of the cluster is {}", image.level());
            self.log(Level::Info, line);
        }
        self.image = Arc::new(image);
        changes.extend(more);
        Ok(Some(result))
    }

    fn publish(&mut self, changes: Vec<Change>) {
        let concerns_peers = |change: &Change| {
            matches!(
                change,
                Change::MembersChanged
                    | Change::LevelRaised
                    | Change::Registration(_)
                    | Change::Everything
            )
        };
        if changes.iter().any(concerns_peers) {
            self.links.handle_image(&self.image);
            if self.admitted_id().is_some_and(|id| id > self.host.id()) {
                return self.leave(Verdict::Replaced);
            }
            if self.image.membership().has_removed(self.host.id()) {
                return self.leave(Verdict::Removed);
            }
        }
        if self.boot.is_started && !changes.is_empty() {
            self.cores.publish(&self.image, changes, &mut self.out);
        }
    }

    /// The Raft id that the image has for this broker.
    pub(super) fn admitted_id(&self) -> Option<u64> {
        Some(
            self.image
                .membership()
                .member(self.config.broker.broker)?
                .raft_id,
        )
    }

    fn hash_if_due(&mut self) {
        let index = self.image.index().get();
        if !index.is_multiple_of(self.config.snapshot_entries.max(HASH_ENTRIES_MIN)) {
            return;
        }
        let bytes = encode_image(&self.image);
        let hash = (bytes.len() as u64) << 32 | u64::from(crc32c::crc32c(&bytes));
        self.hash = Some((index, hash));
        if self.host.is_leader() {
            let release = self.hash_tag();
            self.propose(
                Asker::Leader,
                &MembershipCommand::StateHash {
                    index,
                    hash,
                    release,
                }
                .into(),
            );
        }
    }

    /// Two builds of one release may differ in their encoding, so the name alone is not enough.
    fn hash_tag(&self) -> String {
        format!("{}/{}", self.config.broker.release.name, levels::revision())
    }

    /// Another build may encode the same image differently, so only hashes with this one's tag are compared.
    fn compare_hash(&self, command: &MetadataCommand) -> Result<(), Fatal> {
        if let MetadataCommand::Membership(command) = command
            && let MembershipCommand::StateHash {
                index,
                hash,
                release,
            } = &**command
            && let Some((_, own)) = self.hash.filter(|(at, own)| at == index && own != hash)
            && *release == self.hash_tag()
        {
            let what = format!(
                "the metadata at entry {index} differs from the leader's (hash {own:x}, not {hash:x}), \
                 because of a bug or faulty memory; keep the folder `raft` for a bug report, \
                 and if a restart fails too, join again with an empty directory"
            );
            return Err(Fatal::new(Reason::InvariantBroken, what));
        }
        Ok(())
    }
}
