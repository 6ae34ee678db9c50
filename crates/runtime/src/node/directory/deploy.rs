//! Refuses a build that would misread the entities in its data directory, before any replica is opened.
//!
//! MISREAD-NEVER-SERVES: a node refuses what the build before it could read. So its directory has a note of the builds
//! that have run on it. These starts are never refused, and only logged:
//!
//! | start | parts |
//! |---|---|
//! | the first one on the directory of a release without this check | all |
//! | one that misreads a part of a type that the build before it has misread, too | that part |
//! | a build that has run here before, or one with a lower version of the type | events, states and commands |
//! | with `Builder::accept_misread` or [`ACCEPT_VARIABLE`] | all of that type |

use crate::{
    catalog::View,
    replica::{
        Registry,
        integrity::samples::{Part, Sampler},
        registry::{EntityType, app_code::hand_off, partial::code_of},
    },
};
use quorate_entity::{GroupId, NodeId, wire};
use quorate_storage::{Error, Storage, Write};
use serde::{Deserialize, Serialize};
use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
};

/// The key in the state store, beside those of the node's identity.
const KEY: &[u8] = b"identity:builds";
/// The environment variable with the types whose entities never prevent a start, separated by commas.
const ACCEPT_VARIABLE: &str = "QUORATE_ACCEPT_MISREAD";
/// Number of builds that are remembered for each type.
const BUILDS_MAX: usize = 8;

/// The builds that have run on a data directory, by entity type.
#[derive(Clone, Default, PartialEq, Serialize, Deserialize)]
struct Builds(BTreeMap<String, BuildsOfType>);

#[derive(Clone, Default, PartialEq, Serialize, Deserialize)]
struct BuildsOfType {
    /// The latest one is first.
    builds: Vec<u64>,
    /// Those of the latest build: events, commands, states and lists.
    versions: [u16; 4],
    /// The parts that an accepted build has misread.
    misread: BTreeSet<Part>,
}

/// A node's replicas, as they are stored.
pub struct Stored<'a> {
    pub storage: &'a Arc<dyn Storage>,
    pub registry: &'a Registry,
    pub node: NodeId,
    pub view: &'a View,
}

/// The note of the builds after a check, if it differs from the stored one.
#[must_use]
pub struct Note(Option<Builds>);

impl Note {
    /// Call this only when the node goes on: the first write locks older releases out of the directory.
    pub async fn save(self, storage: &Arc<dyn Storage>) {
        if let Some(builds) = self.0 {
            builds.save(storage).await;
        }
    }
}

/// Notes the first build of a new directory.
pub async fn note_first(storage: &Arc<dyn Storage>, registry: &Registry) {
    let mut builds = Builds::default();
    builds.add(registry);
    builds.save(storage).await;
}

impl Stored<'_> {
    /// Checks a directory that was used before, and writes nothing. The error is for the operator.
    pub fn check_restart(&self) -> Result<Note, String> {
        let before = Builds::load(&**self.storage);
        let mut builds = before.clone().unwrap_or_default();
        let is_new = |known: &&Arc<dyn EntityType>| !builds.has(&***known);
        let decoded: BTreeSet<_> = self.registry.entity_types().filter(is_new).map(|known| known.name()).collect();
        let found = self
            .sample(decoded.clone(), |sampler, group| sampler.sample_checkpoint(group).and(sampler.sample_log(group)));
        for ((name, part), problem) in &found {
            let is_accepted = before.is_none()
                || self.registry.entity_type(name).is_some_and(|known| builds.accepts(&**known, *part));
            self.judge(name, problem, is_accepted)?;
        }
        builds.add(self.registry);
        for name in decoded {
            // Misplaced entities stay for ever, also if they are in no sample for a while.
            builds.of(name).misread.retain(|part| *part == Part::Placement);
        }
        builds.add_misread(found);
        let is_changed = before.as_ref() != Some(&builds);
        Ok(Note(is_changed.then_some(builds)))
    }

    /// Checks the replicas that a new member has got. The latest changes show the placement of the other members.
    pub async fn check_join(&self) -> Result<(), String> {
        let mut found = self.sample(BTreeSet::new(), Sampler::sample_log);
        found.iter().try_for_each(|((name, _), problem)| self.judge(name, problem, false))?;
        for ((name, part), problem) in self.sample(BTreeSet::new(), Sampler::sample_checkpoint) {
            self.judge(name, &problem, true)?;
            found.insert((name, part), problem);
        }
        if let Some(mut builds) = Builds::load(&**self.storage).filter(|_| !found.is_empty()) {
            builds.add_misread(found);
            builds.save(self.storage).await;
        }
        Ok(())
    }

    fn sample<'s>(
        &'s self,
        decoded: BTreeSet<&'static str>,
        read: impl Fn(&mut Sampler<'s>, GroupId) -> Result<(), Error>,
    ) -> BTreeMap<(&'static str, Part), String> {
        let mut sampler = Sampler::new(self.storage, self.registry, self.view.shards, decoded);
        let groups = self.view.layout().groups().filter(|group| self.view.may_hold(self.node, *group));
        hand_off(|| {
            for group in groups {
                // The replica reports a damaged row when it opens.
                if let Err(error) = read(&mut sampler, group) {
                    tracing::debug!(group = group.0, %error, "the samples of a replica cannot be read");
                }
            }
        });
        sampler.found
    }

    fn judge(&self, entity_type: &str, problem: &str, is_accepted: bool) -> Result<(), String> {
        let by_operator =
            std::env::var(ACCEPT_VARIABLE).is_ok_and(|all| all.split(',').any(|name| name == entity_type));
        if is_accepted || by_operator || self.registry.misread_accepted.contains(entity_type) {
            tracing::warn!(problem, "this build misreads stored data");
            return Ok(());
        }
        Err(format!(
            "this build would misread stored data: {problem}. To start nevertheless, set {ACCEPT_VARIABLE}={entity_type}"
        ))
    }
}

impl Builds {
    fn load(storage: &dyn Storage) -> Option<Self> {
        wire::decode("builds", &storage.get(KEY).ok()??).ok()
    }

    /// A node must start on a full disk, too. The next start then checks again.
    async fn save(&self, storage: &Arc<dyn Storage>) {
        let Ok(bytes) = wire::encode("builds", self) else { return };
        if let Err(error) = storage.write(Write::State(vec![(KEY.to_vec(), Some(bytes.into()))])).await {
            tracing::debug!(%error, "the note of this build cannot be stored");
        }
    }

    fn has(&self, known: &dyn EntityType) -> bool {
        self.0.get(known.name()).is_some_and(|of| of.builds.contains(&build(known)))
    }

    fn accepts(&self, known: &dyn EntityType, part: Part) -> bool {
        self.0.get(known.name()).is_some_and(|of| {
            let is_rollback = known.all_versions().into_iter().zip(of.versions).any(|(now, before)| now < before);
            of.misread.contains(&part) || is_rollback && part != Part::Placement
        })
    }

    fn add(&mut self, registry: &Registry) {
        for known in registry.entity_types() {
            let (of, build) = (self.of(known.name()), build(&**known));
            of.builds.retain(|other| *other != build);
            of.builds.insert(0, build);
            of.builds.truncate(BUILDS_MAX);
            of.versions = known.all_versions();
        }
    }

    fn add_misread(&mut self, found: BTreeMap<(&'static str, Part), String>) {
        for (name, part) in found.into_keys() {
            self.of(name).misread.insert(part);
        }
    }

    fn of(&mut self, name: &str) -> &mut BuildsOfType {
        self.0.entry(name.to_owned()).or_default()
    }
}

fn build(known: &dyn EntityType) -> u64 {
    code_of(known.rust_type().1)
}
