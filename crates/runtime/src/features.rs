//! The features that wait for a rolling upgrade, each with the protocol version that has brought it.
//!
//! RELEASED-IS-FOREVER: a node sends a new message only to a peer that reads it, and stores a new form only when every
//! member reads it. Requests that an older version can express keep its bytes, so they work throughout an upgrade.
//!
//! An entity does not know the versions of the members. So routes and job handlers check the feature before they send a
//! new command, and an entity uses a new form only because of such a command.
//!
//! A node speaks only with the last release, so a feature leaves this table when its version is the oldest one.
//! `tests/it/upgrades.rs` tries each feature in a mixed cluster.

macro_rules! features {
    ($($name:ident = $since:literal, $text:literal;)*) => {
        /// Something that older nodes cannot read.
        #[derive(Debug, Clone, Copy, PartialEq, Eq)]
        pub enum Feature {
            $(#[doc = $text] $name,)*
        }

        impl Feature {
            /// Every feature.
            pub const ALL: &[Self] = &[$(Self::$name),*];

            /// The first protocol version that has it. The format of stored data has the same number.
            pub const fn since(self) -> u16 {
                match self {
                    $(Self::$name => $since,)*
                }
            }

            fn text(self) -> &'static str {
                match self {
                    $(Self::$name => $text,)*
                }
            }
        }
    };
}

features! {
    ReservationChanges = 7, "a change of a reservation's items";
    EntryFields = 7, "an index on the id or the times of a document's entry";
    SkuRemoval = 7, "the removal of a SKU";
    ShortCounts = 7, "a count of the shelf below the reserved and unshipped units";
    StockLists = 7, "the lists of low stock and of the fragments of SKUs";
    ActorFailed = 7, "the error that names the failure of a hosted actor";
    KeptLetters = 7, "any number of dead letters";
    UnshippedErasure = 7, "an erasure with `unshipped`";
    GoneEndpoints = 7, "the disabling of a webhook endpoint that answers 410";
    AcknowledgedRefunds = 7, "the record that staff ship an order in spite of its refund";
    BackupBatches = 7, "the reading of a backup in batches";
    BackupStops = 7, "a backup that keeps entities stopped";
    JoinedEvents = 7, "one row for the events of a change";
    Retirement = 7, "the end of an erased entity's timers and versions";
    Inspector = 7, "the inspector of entities";
    Rollouts = 7, "the record of an app's builds";
    LeasePriorities = 7, "the priority of a task in its lease";
    KeysWithoutHooks = 7, "an idempotency key that ignores the hooks of its tasks";
    RunWorkers = 7, "the list of the workers of workflows and actors";
    GuardedWebhooks = 7, "the check of each address that a webhook dials";
    StoreMarks = 7, "the record of the backups that a store must have";
    Asks = 7, "an ask from one entity to another";
    ChildLists = 7, "the lists of the children of workflows and actors";
}

/// Some members are not known to have a feature.
#[derive(Debug, thiserror::Error)]
#[error("{} needs the new version on all nodes; not known to run it: {}", feature.text(), members.join(", "))]
pub struct NotUpgraded {
    feature: Feature,
    /// The names of those members.
    pub members: Vec<String>,
}

impl NotUpgraded {
    /// `members` have their names and protocols. The protocol of a member without a link is unknown.
    pub(crate) fn among(feature: Feature, members: impl Iterator<Item = (String, Option<u16>)>) -> Self {
        let behind = members.filter(|(_, protocol)| *protocol < Some(feature.since()));
        Self { feature, members: behind.map(|(name, _)| name).collect() }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn refusal_names_old_and_unreached_members() {
        let members = [("n1", Some(7)), ("n2", Some(6)), ("n3", None)].map(|(name, protocol)| (name.into(), protocol));
        let refusal = NotUpgraded::among(Feature::ActorFailed, members.into_iter());
        assert!(refusal.to_string().ends_with("actor needs the new version on all nodes; not known to run it: n2, n3"));
    }
}
