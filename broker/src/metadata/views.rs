//! Views in the metadata.
//!
//! Owns: the table of views, the rules for their configs, and the way from a view to its source.
//! Never: lets a view pass for a topic with logs: `Image::topic`, `topics` and `resolve` do not find it.
//! Invariants: the source of a view exists, and is neither internal nor a view. A view keeps its source.
//! Source: docs/design/views.md#metadata, ADR-0058.

mod rule;

use std::ops::Bound;
use std::sync::Arc;

use api::error::MetadataError;
use api::metadata::{ConfigChange, ConfigOp, NewTopic, TopicKey};
use api::view::{BEHIND_MS, BEHIND_RECORDS, NEWEST, OF, PREFIX};
use model::ids::{MetaIndex, TopicId};
use model::limits::view::VIEWS_MAX;
use rpds::{RedBlackTreeMapSync, RedBlackTreeSetSync};

use super::apply::PARTITIONS_MAX;
use super::configs::check::trimmed;
use super::configs::value::Lookup;
use super::configs::{change, topic_key};
use super::image::ConfigMap;
use super::{Image, TopicSpec, TopicState, headers, names};
use crate::config::BrokerConfig;
pub(crate) use rule::Lens;
pub use rule::Rule;

/// A topic without a log.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ViewState {
    /// Name.
    pub name: String,
    /// Id.
    pub id: TopicId,
    /// The topic whose records it shows.
    pub source: TopicId,
    /// Its configs, by key.
    pub configs: ConfigMap,
    /// What the configs say; `None` if this release cannot read them, and then the view shows nothing.
    pub rule: Option<Rule>,
}

/// All views.
#[derive(Clone, Debug, Default)]
pub(super) struct Views {
    pub(super) by_id: RedBlackTreeMapSync<TopicId, Arc<ViewState>>,
    by_name: RedBlackTreeMapSync<String, Arc<ViewState>>,
    pub(super) by_folded_name: RedBlackTreeMapSync<String, String>,
    /// (source, view).
    by_source: RedBlackTreeSetSync<(TopicId, TopicId)>,
    /// The partitions that all views show. Every list of all topics carries them.
    pub(super) partitions: u64,
}

impl ViewState {
    pub(super) fn new((name, id): (String, TopicId), source: TopicId, configs: ConfigMap) -> Self {
        debug_assert_ne!(id, source, "a view is not its own source");
        Self {
            name,
            id,
            source,
            rule: Rule::of(&configs),
            configs,
        }
    }
}

impl TopicSpec {
    /// The name of the source, if this makes a view.
    #[must_use]
    pub fn view_of(&self) -> Option<&str> {
        let found = self.configs.iter().find(|(key, _)| key == OF);
        found.map(|(_, source)| source.as_str())
    }

    /// What it counts towards a user's quotas. A view counts as one partition, so that their number has a bound.
    #[must_use]
    pub fn weight(&self) -> usize {
        self.assignment.len().max(1)
    }
}

impl Image {
    /// A view by id.
    #[must_use]
    pub fn view(&self, id: TopicId) -> Option<&Arc<ViewState>> {
        self.views.by_id.get(&id)
    }

    /// A view by name.
    #[must_use]
    pub fn view_by_name(&self, name: &str) -> Option<&Arc<ViewState>> {
        self.views.by_name.get(name)
    }

    /// A view as a client names it.
    #[cold]
    #[must_use]
    pub fn resolve_view(&self, key: &TopicKey) -> Option<&Arc<ViewState>> {
        match key {
            TopicKey::Name(name) => self.view_by_name(name),
            TopicKey::Id(id) => self.view(*id),
        }
    }

    /// Every view, in name order.
    pub fn views(&self) -> impl Iterator<Item = &Arc<ViewState>> {
        self.views.by_name.values()
    }

    /// Number of views.
    #[must_use]
    pub fn view_count(&self) -> usize {
        debug_assert_eq!(
            self.views.by_id.size(),
            self.views.by_source.size(),
            "a view is in every index"
        );
        self.views.by_id.size()
    }

    /// The views of a topic.
    pub fn views_of(&self, source: TopicId) -> impl Iterator<Item = &Arc<ViewState>> {
        let all = self.views.by_source.range((source, TopicId::NONE)..);
        all.take_while(move |(own, _)| *own == source)
            .filter_map(|(_, view)| self.view(*view))
    }

    /// The source of the view that a client names. Its records are not for that client.
    #[cold]
    #[must_use]
    pub fn source_of(&self, key: &TopicKey) -> Option<&Arc<TopicState>> {
        self.topic(self.resolve_view(key)?.source)
    }

    /// The name and the id of the topic or view that a client names.
    #[must_use]
    pub fn identify(&self, key: &TopicKey) -> Option<(&str, TopicId)> {
        match self.resolve(key) {
            Some(topic) => Some((&topic.name, topic.id)),
            None => self
                .resolve_view(key)
                .map(|view| (view.name.as_str(), view.id)),
        }
    }

    /// Whether a topic or a view has this name.
    #[must_use]
    pub fn has_name(&self, name: &str) -> bool {
        self.topic_by_name(name).is_some() || self.view_by_name(name).is_some()
    }

    /// Whether a topic or a view has or had this id.
    pub(super) fn is_id_used(&self, id: TopicId) -> bool {
        id.is_none() || self.topic(id).is_some() || self.view(id).is_some() || self.is_deleted(id)
    }

    /// Up to `count` names of topics and views after one, in order.
    #[must_use]
    pub fn all_names_after(&self, name: &str, count: usize) -> Vec<String> {
        let after = (Bound::Excluded(name), Bound::Unbounded);
        let views = self
            .views
            .by_name
            .range::<str, _>(after)
            .map(|(name, _)| name);
        let mut names = Vec::from_iter(self.names_after(name).take(count).chain(views.take(count)));
        names.sort();
        names.into_iter().take(count).cloned().collect()
    }

    /// Refuses a change of partitions if this is the name of a view.
    ///
    /// # Errors
    /// [`MetadataError::View`].
    pub fn refuse_view(&self, name: &str) -> Result<(), MetadataError> {
        match self.view_by_name(name) {
            Some(_) => Err(MetadataError::View(name.to_owned())),
            None => Ok(()),
        }
    }

    /// What a view shows now.
    pub(crate) fn lens_of(&self, view: &ViewState, config: &BrokerConfig) -> Option<Lens> {
        let (source, lookup) = (
            self.topic(view.source)?,
            Lookup {
                image: self,
                config,
            },
        );
        let ttl = lookup.topic_value(topic_key("rapidmq.ttl.ms")?, &source.configs);
        Some(Lens {
            rule: view.rule.clone()?,
            ttl_ms: trimmed(&ttl).parse().ok().filter(|ms| *ms >= 0),
            obeys_headers: headers::is_on(&source.configs),
        })
    }

    /// Finds the source for a new view, and checks that there is room for the view.
    pub(super) fn check_source(&self, name: &str) -> Result<&Arc<TopicState>, MetadataError> {
        let refused = |why: &str| MetadataError::InvalidConfig(format!("{OF} is `{name}`, {why}"));
        if self.view_by_name(name).is_some() {
            return Err(refused(
                "which is a view itself; fix: name its source, and join the two filters with &&",
            ));
        }
        let source = self.topic_by_name(name);
        let source =
            source.ok_or_else(|| refused("but there is no such topic; fix: create it first"))?;
        if source.is_internal {
            return Err(refused("which is an internal topic; fix: read it directly"));
        }
        if self.view_count() >= VIEWS_MAX {
            let what = format!("the cluster may have {VIEWS_MAX} views");
            return Err(MetadataError::LimitReached(what));
        }
        self.check_shown_partitions(source.partitions.len())?;
        Ok(source)
    }

    /// Checks that views may show so many more partitions.
    pub(super) fn check_shown_partitions(&self, more: usize) -> Result<(), MetadataError> {
        if self.views.partitions + more as u64 > PARTITIONS_MAX {
            return Err(MetadataError::LimitReached(format!(
                "all views together may show {PARTITIONS_MAX} partitions; fix: delete views"
            )));
        }
        Ok(())
    }

    /// Inserts a view, or replaces its configs.
    pub(super) fn put_view(&mut self, view: ViewState) {
        let source = self.topic(view.source).map(|one| one.partitions.len());
        assert!(source.is_some(), "the source of a view exists");
        match self.view(view.id) {
            Some(old) => assert!(
                old.source == view.source && old.name == view.name,
                "a view keeps its name and its source"
            ),
            None => self.views.partitions += source.unwrap_or(0) as u64,
        }
        let (all, view) = (&mut self.views, Arc::new(view));
        all.by_source.insert_mut((view.source, view.id));
        all.by_folded_name
            .insert_mut(names::fold(&view.name), view.name.clone());
        all.by_name.insert_mut(view.name.clone(), Arc::clone(&view));
        all.by_id.insert_mut(view.id, view);
        debug_assert!(all.by_id.size() <= VIEWS_MAX, "the caller checked the room");
    }

    /// Removes a view and remembers its id as deleted at `index`.
    pub(super) fn remove_view(&mut self, view: &ViewState, index: MetaIndex) {
        let source = self.topic(view.source).map(|one| one.partitions.len());
        assert!(source.is_some(), "a view leaves before its source");
        let all = &mut self.views;
        assert!(all.by_id.remove_mut(&view.id), "a removed view was there");
        all.by_name.remove_mut(&view.name);
        all.by_folded_name.remove_mut(&names::fold(&view.name));
        all.by_source.remove_mut(&(view.source, view.id));
        all.partitions -= source.unwrap_or(0) as u64;
        self.owners.remove(view.id, 1);
        self.put_tombstone(view.id, index);
    }
}

/// Plans a view with configs whose values were checked one by one.
pub(super) fn plan_view(
    image: &Image,
    topic: &NewTopic,
    id: TopicId,
    configs: Vec<(String, String)>,
) -> Result<TopicSpec, MetadataError> {
    let spec = TopicSpec {
        name: topic.name.clone(),
        id,
        is_internal: false,
        assignment: Vec::new(),
        configs,
    };
    debug_assert!(spec.view_of().is_some(), "the caller found a source");
    if names::is_internal(&topic.name) {
        let what = format!(
            "{} is the name of an internal topic: choose another",
            topic.name
        );
        return Err(MetadataError::InvalidTopic(what));
    }
    let source = image.check_source(spec.view_of().unwrap_or_default())?;
    let (count, width) = shape_of(source);
    let is_alike = topic
        .partitions
        .is_none_or(|wanted| wanted as usize == count)
        && topic
            .replication_factor
            .is_none_or(|wanted| usize::from(wanted) == width);
    if !is_alike || !topic.assignment.is_empty() {
        return Err(MetadataError::InvalidRequest(format!(
            "a view has the partitions and replicas of its source, here {count} and {width}; fix: leave them out, or give -1"
        )));
    }
    check_view_configs(source, &spec.configs.iter().cloned().collect())?;
    Ok(spec)
}

/// The number of a topic's partitions, and of the replicas of its first.
pub(super) fn shape_of(source: &TopicState) -> (usize, usize) {
    let width = source
        .partitions
        .first()
        .map(|state| state.target().count());
    (source.partitions.len(), width.unwrap_or(0))
}

/// Lets a change of a view name the source. The guard does this before it asks for the right to read that source, and the
/// state machine changes a view only then. So a view that is created in between cannot be changed without the right.
pub fn name_source(view: &ViewState, change: &mut ConfigChange) {
    if change.changes.iter().all(|(key, ..)| key != OF) {
        let source = view.configs.get(OF).cloned();
        change.changes.push((OF.to_owned(), ConfigOp::Set, source));
    }
}

/// The configs of a view after a change.
pub(super) fn changed(view: &ViewState, wanted: &ConfigChange) -> Result<ConfigMap, MetadataError> {
    debug_assert!(view.configs.contains_key(OF), "a view names its source");
    let after = change::changed(&view.configs, wanted, |_| String::new())?;
    let names_source = |(key, op, _): &(String, ConfigOp, _)| key == OF && *op == ConfigOp::Set;
    if after.get(OF) != view.configs.get(OF) {
        return Err(MetadataError::InvalidConfig(format!(
            "{OF} cannot change, because readers hold offsets of the source; fix: create another view"
        )));
    }
    if !wanted.changes.iter().any(names_source) {
        let what = format!(
            "{} has just become a view; fix: send the change again",
            view.name
        );
        return Err(MetadataError::InvalidRequest(what));
    }
    Ok(after)
}

/// Checks the rules between the configs of a view and those of its source.
pub(super) fn check_view_configs(
    source: &TopicState,
    configs: &ConfigMap,
) -> Result<(), MetadataError> {
    debug_assert!(configs.contains_key(OF), "a view names its source");
    if let Some(key) = configs.keys().find(|key| !key.starts_with(PREFIX)) {
        return Err(MetadataError::InvalidConfig(format!(
            "a view has no log, so it has no {key}; fix: set that on its source"
        )));
    }
    let rule = Rule::of(configs).unwrap_or_default();
    if rule.behind_ms_max == Some(0) || rule.behind_records_max == Some(0) {
        return Err(MetadataError::InvalidConfig(format!(
            "with {BEHIND_MS} or {BEHIND_RECORDS} at 0 every reader jumps over every record; fix: give more, or -1 for no jumps"
        )));
    }
    if rule.is_newest && !source.has_key_index() {
        let name = &source.name;
        return Err(MetadataError::InvalidConfig(format!(
            "{NEWEST} needs the key index of {name}; fix: rapidmq topic alter {name} --set rapidmq.keys.index=true"
        )));
    }
    Ok(())
}

/// Checks that the views of a topic can live with its next configs.
pub(super) fn check_views_of(
    image: &Image,
    topic: &TopicState,
    next: &ConfigMap,
) -> Result<(), MetadataError> {
    let is_newest = |view: &Arc<ViewState>| view.rule.as_ref().is_some_and(|rule| rule.is_newest);
    let after = TopicState {
        configs: next.clone(),
        ..topic.clone()
    };
    if topic.has_key_index() && !after.has_key_index() && image.views_of(topic.id).any(is_newest) {
        return Err(MetadataError::InvalidConfig(format!(
            "a view with {NEWEST} needs the key index of {}; fix: delete or change that view first",
            topic.name
        )));
    }
    Ok(())
}

/// Refuses the configs of a view on a topic with logs.
pub(super) fn check_no_view_configs(configs: &ConfigMap) -> Result<(), MetadataError> {
    match configs.keys().find(|key| key.starts_with(PREFIX)) {
        Some(key) => Err(MetadataError::InvalidConfig(format!(
            "only a view has {key}, and a topic cannot become one; fix: rapidmq topic create NAME --view-of SOURCE"
        ))),
        None => Ok(()),
    }
}
