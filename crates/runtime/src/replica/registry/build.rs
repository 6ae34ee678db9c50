//! Describes this node's build of the app to the catalog.

use super::{EntityType, Registry, partial::code_of};
use crate::catalog::{Build, Builds, DeclaredBuild, Forms};
use quorate_entity::Effect;
use std::{
    collections::BTreeMap,
    sync::{Arc, atomic::Ordering},
};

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

    /// True if a later build has run in the cluster. It may have written states.
    pub(crate) fn has_successor(&self) -> bool {
        self.has_successor.load(Ordering::Relaxed)
    }

    pub(crate) fn follow_builds(&self, builds: &Builds) {
        let is_followed = !builds.is_empty() && builds.after(self.build_id()).is_some_and(|later| !later.is_empty());
        self.has_successor.store(is_followed, Ordering::Relaxed);
    }
}
