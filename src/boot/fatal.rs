//! How the process ends after a fatal error.
//!
//! Owns: the last line of the log, and its remedy.
//! Never: relies on another thread to explain the end; that thread may not run again.
//! Invariants: the last line names the reason, the detail and a remedy.
//! Source: docs/operations.md#signals; getrlimit(2).

use model::fatal::{Fatal, Reason};
use rustix::process::{Resource, getrlimit};

use crate::logging;

/// The remedy for a broker that its cluster does not accept.
pub(crate) const EXPELLED: &str = "run each member once, from its own current directory, and no decommissioned broker; docs/cluster.md says how to replace a disk";

/// The remedy for metadata that needs a newer release.
pub(crate) const TOO_OLD: &str = "install the release that the cluster was upgraded to, and start again with this directory, which is intact; a feature level cannot be lowered";

/// Logs `fatal` and ends the process at once. The bytes on disk decide at the next start (A10).
pub(super) fn end_process(fatal: &Fatal) {
    let fix = remedy(fatal.reason, getrlimit(Resource::Fsize).current);
    tracing::error!(reason = ?fatal.reason, detail = fatal.detail, fix, "the broker cannot go on");
    // A stalled device keeps the process alive until it answers. Clients need not wait for that.
    shards::shut_sockets_down();
    logging::flush();
    std::process::exit(i32::from(fatal.reason.exit_code()));
}

fn remedy(reason: Reason, file_size_limit: Option<u64>) -> String {
    const DEVICE: &str =
        "check the device with `dmesg` and `df`, then start again; the start recovers the log";
    match (reason, file_size_limit) {
        // The error does not always reveal the limit: a write that crosses it is cut short, without EFBIG or SIGXFSZ.
        (Reason::DiskWriteFailed | Reason::RaftStorageFailed, Some(bytes)) => format!(
            "files are limited to {bytes} bytes: use `ulimit -f unlimited`, or LimitFSIZE=infinity in a systemd unit; \
             otherwise {DEVICE}"
        ),
        (Reason::DiskWriteFailed | Reason::RaftStorageFailed | Reason::CoreStuck, _) => {
            DEVICE.to_owned()
        }
        (Reason::Expelled, _) => EXPELLED.to_owned(),
        (Reason::ReleaseTooOld, _) => TOO_OLD.to_owned(),
        _ => "start again, and report this line as a bug".to_owned(),
    }
}
