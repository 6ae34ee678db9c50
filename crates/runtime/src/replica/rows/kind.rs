//! The kinds of rows in a shard's applied state, and their fate in backups, reshardings and digests.
//!
//! No `match` here has a catch-all, so a new kind does not compile until each of them has decided on it.

macro_rules! row_kinds {
    (
        many { $($(#[$many_doc:meta])* $many:ident = [$($prefix:literal),+],)* }
        single { $($(#[$single_doc:meta])* $single:ident = [$($key:literal),+],)* }
    ) => {
        /// The first bytes of a key name its kind. They are stored, so they never change.
        #[derive(Debug, Clone, Copy, PartialEq, Eq)]
        pub enum RowKind {
            $($(#[$many_doc])* $many,)*
            $($(#[$single_doc])* $single,)*
        }

        impl RowKind {
            pub const ALL: &[Self] = &[$(Self::$many,)* $(Self::$single,)*];

            pub const fn of(key: &[u8]) -> Option<Self> {
                match key {
                    $([$($prefix,)+ ..] => Some(Self::$many),)*
                    $([$($key),+] => Some(Self::$single),)*
                    _ => None,
                }
            }

            /// The beginning of its keys. For a single row, it is the whole key.
            pub const fn prefix(self) -> &'static [u8] {
                match self {
                    $(Self::$many => &[$($prefix),+],)*
                    $(Self::$single => &[$($key),+],)*
                }
            }

            /// The first key after its rows.
            pub const fn end(self) -> &'static [u8] {
                match self {
                    $(Self::$many => const { &after([$($prefix),+]) },)*
                    $(Self::$single => &[$($key,)+ 0],)*
                }
            }
        }
    };
}

row_kinds! {
    // Each comment begins with the rest of the key.
    many {
        /// Number: an effect that was given up.
        DeadLetter = [b'd'],
        /// Entity: its version, the number of its deleted events, its time and its state.
        Entity = [b'e'],
        /// Index: the changes of a log entry that the feed shows.
        FeedRow = [b'f'],
        /// Page: the terms and hashes of 64 applied entries.
        AppliedEntries = [b'g'],
        /// Entity, sequence: events of one change, from that number on.
        Event = [b'h'],
        /// Entity, idempotency key: the answer under that key.
        Answer = [b'i'],
        /// Number: a tell that its receiver has rejected.
        RejectedTell = [b'j'],
        /// Index, part: the keys that a log entry has changed in a parent of a resharding, until they are sent.
        TrackedKeys = [b'k'],
        /// Type, list, of, order, id: a row of a list. Type, 0xff, list, of: the number of rows of a counted list.
        List = [b'l'],
        /// Entity, name: the due time and the number of the timer with that name.
        TimerName = [b'n'],
        /// Number: an effect that waits for delivery.
        Outbox = [b'o'],
        /// Type, scope: the declared indexes of a scope, and their progress.
        IndexScope = [b'q', 0],
        /// Type, scope, number, key, id: a row of a declared index.
        IndexRow = [b'q', 1],
        /// Source shard, number: a received tell. With number 0, all tells below the value were received.
        Received = [b'r'],
        /// Entity: an operator has stopped it.
        Stopped = [b's'],
        /// Due time, number: a timer.
        Timer = [b't'],
        /// Expiry, entity, idempotency key: the log entry of an answer.
        AnswerExpiry = [b'x'],
    }
    single {
        /// The settings and bounds of the feed, once it was on.
        Feed = [b'F'],
        /// In a shard that a resharding has made: the feeds that its feed continues.
        FeedAncestry = [b'F', b'a'],
        /// In a child of a resharding: its last chunk, and whether it is open.
        Intake = [b'b', b'c'],
        /// The highest version that an erased entity has had, by type.
        ErasedVersions = [b'b', b'e'],
        /// In a restored shard: a version above those of the writes that the restore has undone.
        VersionFloor = [b'b', b'f'],
        /// An operator's hold, or the end of the last one.
        Hold = [b'b', b'h'],
        /// In a child of a resharding: its inheritance, until it opens.
        Inheritance = [b'b', b'i'],
        /// In a parent of a resharding: its progress and its seal.
        Outflow = [b'b', b'm'],
        /// In a parent of a resharding: the index below which the rows of the feed are sent.
        FeedSent = [b'b', b'n'],
        /// The numbers that other clusters and parents have given to effects.
        Origins = [b'b', b'o'],
        /// The progress of a restore, while there is one.
        Restoring = [b'b', b'r'],
        /// The running hash over the replicated rows.
        RunningHash = [b'c'],
        /// The position in the log, and the counters.
        Meta = [b'm'],
        /// The versions of the lists, by type.
        ListVersions = [b'v'],
    }
}

/// The way on which rows get from a parent to its children.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum InMove {
    /// The parent scans them, and tracks their changes. It scans the kinds in the order of these numbers.
    Scanned(u8),
    /// They go with the rows of this kind.
    With(RowKind),
    /// The owner divides each of them among the children.
    Divided,
    /// A child computes its own.
    Derived,
    /// They are about the parent itself.
    LeftBehind,
}

/// The checksum that covers a row when replicas are compared.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum InDigest {
    /// It follows from the log alone.
    Shared,
    /// The app's code computes it, so only one build agrees on it.
    Derived,
    /// An entity's numbers are shared, and its state is derived.
    Record,
    /// Each replica writes it at its own time.
    Ignored,
}

impl RowKind {
    /// True if a backup has these rows. `validation` and `reshard` in [`crate::replica::transfer::backup`] must know such a kind.
    pub const fn in_backup(self) -> bool {
        use RowKind::*;
        match self {
            Entity | Event | Answer | AnswerExpiry | Timer | TimerName | Outbox | DeadLetter | Received => true,
            // The fault for which an operator has stopped an entity comes back with its data.
            Stopped => true,
            // The head of the shard has the counters and the origins.
            Meta | Origins => false,
            // They follow from the rest, and the app declares its indexes again.
            List | ListVersions | IndexScope | IndexRow => false,
            // They are about this cluster's log.
            AppliedEntries | RunningHash | Feed | FeedRow | FeedAncestry | VersionFloor => false,
            // The version floor of a restored shard is above them.
            ErasedVersions => false,
            // They only help an operator to find a recent fault.
            RejectedTell => false,
            // They belong to an operator's actions in this cluster.
            Hold | Restoring | Outflow | TrackedKeys | FeedSent | Intake | Inheritance => false,
        }
    }

    /// The definitions of indexes come first, so that no child has to build one. Timers and effects come last, because
    /// most of them live only briefly. A resharding in progress has stored its place in this order.
    pub const fn in_move(self) -> InMove {
        use RowKind::*;
        match self {
            IndexScope => InMove::Scanned(0),
            Event => InMove::Scanned(1),
            Answer => InMove::Scanned(2),
            AnswerExpiry => InMove::Scanned(3),
            Stopped => InMove::Scanned(4),
            DeadLetter => InMove::Scanned(5),
            TimerName => InMove::Scanned(6),
            Outbox => InMove::Scanned(7),
            Entity => InMove::With(Event),
            Timer => InMove::With(TimerName),
            Meta | Received | Origins | VersionFloor | Hold | Feed | FeedAncestry => InMove::With(Inheritance),
            ErasedVersions => InMove::With(Inheritance),
            FeedRow => InMove::Divided,
            RejectedTell => InMove::LeftBehind,
            List | ListVersions | IndexRow | AppliedEntries | RunningHash => InMove::Derived,
            Restoring | Outflow | TrackedKeys | FeedSent | Intake | Inheritance => InMove::LeftBehind,
        }
    }

    pub const fn in_digest(self) -> InDigest {
        use RowKind::*;
        match self {
            Entity => InDigest::Record,
            RejectedTell => InDigest::Shared,
            List | IndexScope | IndexRow => InDigest::Derived,
            Meta | RunningHash | ListVersions | AppliedEntries => InDigest::Ignored,
            Event | Answer | AnswerExpiry | Timer | TimerName | Outbox | DeadLetter | Received | Stopped | Hold
            | Feed | FeedRow | FeedAncestry | Origins | VersionFloor | Restoring | Outflow | TrackedKeys | FeedSent
            | Intake | Inheritance | ErasedVersions => InDigest::Shared,
        }
    }

    pub fn has(self, key: &[u8]) -> bool {
        Self::of(key) == Some(self)
    }
}

const fn after<const BYTES: usize>(mut prefix: [u8; BYTES]) -> [u8; BYTES] {
    prefix[BYTES - 1] += 1;
    prefix
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn range_of_a_kind_has_no_other_kind() {
        for kind in RowKind::ALL {
            let is_inside = |other: &&RowKind| (kind.prefix()..kind.end()).contains(&other.prefix());
            assert_eq!(RowKind::ALL.iter().filter(is_inside).collect::<Vec<_>>(), [kind]);
            assert!(kind.has(kind.prefix()));
        }
    }

    #[test]
    fn move_leaves_nothing_behind_that_a_backup_has() {
        for kind in RowKind::ALL.iter().filter(|kind| kind.in_backup()) {
            assert!(matches!(kind.in_move(), InMove::Scanned(_) | InMove::With(_)), "{kind:?}");
        }
    }
}
