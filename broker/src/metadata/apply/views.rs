//! Making, changing and deleting views.
//!
//! Owns: the steps of the state machine that concern views.
//! Never: touches a partition record: a view has none.
//! Invariants: a view leaves in the entry that deletes its source.
//! Source: docs/design/views.md#metadata.

use api::metadata::ConfigChange;
use model::ids::TopicId;

use super::super::image::ConfigMap;
use super::super::views::{self, ViewState};
use super::super::{Change, MetadataResult, TopicSpec};
use super::Step;
use super::replicas::Outcome;

impl Step {
    pub(super) fn create_view(&mut self, spec: &TopicSpec, source: &str) -> Outcome {
        debug_assert!(!self.image.has_name(&spec.name), "the name was checked");
        let mut configs: ConfigMap = spec.configs.iter().cloned().collect();
        // A broken proposer may give the key twice.
        configs.insert(api::view::OF.to_owned(), source.to_owned());
        let source = self.image.check_source(source)?.id;
        let view = ViewState::new((spec.name.clone(), spec.id), source, configs);
        self.changes.push(Change::TopicCreated(view.id));
        self.image.put_view(view);
        Ok(())
    }

    pub(super) fn alter_view(&mut self, view: &ViewState, wanted: &ConfigChange) -> Outcome {
        debug_assert!(self.image.view(view.id).is_some(), "the view exists");
        let configs = views::changed(view, wanted)?;
        if configs != view.configs {
            self.changes.push(Change::TopicConfigChanged(view.id));
            let own = (view.name.clone(), view.id);
            self.image
                .put_view(ViewState::new(own, view.source, configs));
        }
        Ok(())
    }

    /// Deletes topics and views. A request may name a view behind its source, which has taken the view along by then.
    pub(super) fn delete_all(&mut self, ids: &[TopicId]) -> MetadataResult {
        let before = self.image.clone();
        self.each(ids, |step, id| match before.view(*id) {
            Some(view) if step.image.is_deleted(view.source) => {
                debug_assert!(
                    step.image.view(*id).is_none(),
                    "a view ends with its source"
                );
                Ok(())
            }
            Some(_) | None => step.delete(id),
        })
    }

    pub(super) fn delete_view(&mut self, view: &ViewState) {
        self.image.remove_view(view, self.image.index);
        self.changes.push(Change::TopicDeleted(view.id));
        debug_assert!(self.image.is_deleted(view.id), "its id is never used again");
    }
}
