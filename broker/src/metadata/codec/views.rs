//! Bytes of views in a snapshot.
//!
//! Owns: snapshot record 112.
//! Never: accepts a view without its source.
//! Invariants: these records follow those of topics, and precede those of creators.
//! Source: docs/format.md#views.

use model::limits::TOPIC_NAME_BYTES_MAX;
use model::wire::{DecodeError, Reader, RecordKind, Writer};

use super::super::image::ConfigMap;
use super::super::{Image, ViewState, names};
use super::replicas::first_version;
use super::snapshot::illegal;
use super::{put_configs, put_topic_id, take_configs, take_topic_id};

pub(super) const VIEW: RecordKind = first_version(112);

/// Writes the records of a snapshot and returns their number.
pub(super) fn put_records(out: &mut Writer, image: &Image) -> u64 {
    for view in image.views.by_id.values() {
        debug_assert_eq!(
            view.configs.get(api::view::OF),
            image.topic(view.source).map(|source| &source.name),
            "the decoder finds the source by its name"
        );
        out.record(VIEW, |out| {
            put_topic_id(out, &view.id);
            put_configs(out.text(&view.name), view.configs.iter());
        });
    }
    image.view_count() as u64
}

pub(super) fn take_record(from: &mut Reader<'_>, image: &mut Image) -> Result<(), DecodeError> {
    let id = take_topic_id(from)?;
    let name = from.text(TOPIC_NAME_BYTES_MAX)?.to_owned();
    let configs: ConfigMap = take_configs(from)?.into_iter().collect();
    let is_new = names::check(&name).is_ok()
        && image.colliding_topic(&name).is_none()
        && !image.is_id_used(id);
    let source = configs.get(api::view::OF).filter(|_| is_new);
    let source = source.and_then(|source| image.check_source(source).ok());
    let source = source
        .ok_or_else(|| illegal("view", image.view_count() as u64))?
        .id;
    image.put_view(ViewState::new((name, id), source, configs));
    Ok(())
}
