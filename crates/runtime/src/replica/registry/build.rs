//! Describes this node's build of the app to the catalog.

use super::{EntityType, Registry, partial::code_of};
use crate::catalog::{Build, Builds, DeclaredBuild, Forms};
use quorate_entity::Effect;
use std::{
    collections::BTreeMap,
    sync::{
        Arc,
        atomic::{AtomicBool, Ordering},
    },
};

/// Facts about the builds that have appeared after this one.
#[derive(Default)]
pub(super) struct LaterBuilds {
    one_runs: AtomicBool,
    one_has_run: AtomicBool,
}

impl Registry {
    fn app_types(&self) -> impl Iterator<Item = &Arc<dyn EntityType>> {
        self.entity_types().filter(|known| !known.is_built_in())
    }

    pub(crate) fn has_app_types(&self) -> bool {
        self.app_types().next().is_some()
    }

    /// The same for all processes with this executable, app version and types.
    pub(crate) fn build_id(&self) -> u64 {
        let codes = self.app_types().map(|known| code_of(known.rust_type().1));
        codes.fold(code_of(self.app_version().unwrap_or_default()), u64::wrapping_add)
    }

    /// This build, and the forms that this process has stored.
    pub(crate) fn declared_build(&self) -> DeclaredBuild {
        let (mut types, mut stored) = (BTreeMap::new(), BTreeMap::new());
        for known in self.app_types() {
            let ([event, command, ..], usage) = (known.all_versions(), known.usage());
            let forms = Forms {
                event: usage.events.load(Ordering::Relaxed).then_some(event),
                command: usage.commands.load(Ordering::Relaxed).then_some(command),
            };
            types.insert(known.name().to_owned(), known.all_versions());
            stored.extend((forms != Forms::default()).then(|| (known.name().to_owned(), forms)));
        }
        let app_version = self.app_version().map(str::to_owned);
        let build = Build { id: self.build_id(), app_version, types, has_stored: !stored.is_empty() };
        DeclaredBuild { build, stored }
    }

    /// Notes the forms in a decision of an entity of the type `from`.
    pub(crate) fn note_stored(&self, from: &dyn EntityType, has_events: bool, effects: &[Effect]) {
        // Only a tap makes a built-in type tell an app's type.
        if from.is_built_in() && !from.has_tap() {
            return;
        }
        from.usage().events.fetch_or(has_events, Ordering::Relaxed);
        for effect in effects {
            let receiver = match effect {
                Effect::Tell { entity_type, .. } => self.entity_type(entity_type).map(|known| &**known),
                Effect::Schedule { .. } => Some(from),
                _ => None,
            };
            receiver.inspect(|known| known.usage().commands.store(true, Ordering::Relaxed));
        }
    }

    /// True if a member runs a later build. Callers then fold a marked state themselves, because they may know more.
    pub(crate) fn has_later_build(&self) -> bool {
        self.later_builds.one_runs.load(Ordering::Relaxed)
    }

    /// True if a later build may have written a stored state, on this node or in a snapshot.
    pub(crate) fn has_had_later_build(&self) -> bool {
        self.later_builds.one_has_run.load(Ordering::Relaxed)
    }

    pub(crate) fn follow_builds(&self, builds: &Builds) {
        if !builds.is_empty() {
            let (own, later) = (self.build_id(), &self.later_builds);
            later.one_runs.store(builds.runs_successor(own), Ordering::Relaxed);
            later.one_has_run.store(builds.after(own).is_some_and(|after| !after.is_empty()), Ordering::Relaxed);
        }
    }
}
