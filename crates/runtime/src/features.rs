//! The features that wait for a rolling upgrade, each with the protocol version that has brought it.
//!
//! RELEASED-IS-FOREVER: a node sends a new message only to a peer that reads it, and stores a new form only when every
//! member reads it. Requests that an older version can express keep its bytes, so they work throughout an upgrade.
//!
//! An entity does not know the versions of the members. So routes and job handlers check the feature before they send a
//! new command, and an entity uses a new form only because of such a command.

macro_rules! features {
    ($($name:ident = $since:literal, $text:literal;)*) => {
        /// Something that older nodes cannot read.
        #[derive(Debug, Clone, Copy, PartialEq, Eq)]
        pub enum Feature {
            $(#[doc = $text] $name,)*
        }

        impl Feature {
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
    // The runtime
    AppVersions = 3, "the version of a peer's app";
    EmptiedReplicas = 3, "an emptied replica that does not vote for every log";
    Feed = 3, "the feed of changes";
    Holds = 3, "a hold";
    RestoreBatches = 3, "a restore with several chunks in one request";
    RowDifferences = 3, "a row that is stored as its difference from an event";
    SharedHeartbeats = 3, "one heartbeat for many groups";
    TellBatches = 3, "a batch of tells";
    VersionFloor = 3, "the version floor of a restored shard";
    ListVersions = 4, "the caller's version of a list";
    Moves = 4, "a move to more shards";
    ResumableTransfers = 4, "a snapshot in pieces that may be repeated";
    RowComparisons = 4, "a comparison of all rows";
    FeedAcrossMoves = 5, "a feed that continues after a move";
    HostedActors = 5, "a hosted actor, and the list of actors";
    IdleWatermarks = 5, "the watermark of an idle sender of tells";
    NoticesOfDeletion = 5, "the notice to a watcher that its entity is deleted";
    OwnerPriorities = 5, "the priority of a node as an owner";
    PostponedTimers = 5, "a timer that waits for its entity";
    SharedSettings = 5, "the comparison of settings";
    StoredTokens = 5, "a token that the cluster stores";

    // Erasures
    Erasures = 3, "an erasure";
    ErasureByEmail = 4, "an erasure by `email`";

    // The shop
    CancelItems = 3, "a cancel with `items`";
    GatewayResults = 3, "a gateway's result in format 3";
    OrderExtras = 3, "an order with `name`, `sku`, `on`, `gateway_customer` or `return_url`";
    PaymentExtras = 3, "`gateway_customer` or `return_url`";
    Retention = 3, "the redaction and deletion of old orders";
    ReturnOptions = 3, "a return with `restock` or `refund_shipping`";
    SearchByEmail = 3, "a search by `email`";
    Settlement = 3, "settling a payment";
    StockCounts = 3, "`counted`";
    StockSnapshots = 3, "a snapshot of a stock's history";
    StripeWebhooks = 3, "Stripe's webhooks";
    WideSkus = 3, "a SKU with spaces, slashes or letters outside ASCII";
    ConfirmationToken = 4, "`confirmation_token`";
    Reconciliation = 4, "a reconciliation";
    ShopIds = 4, "the id of the shop in a charge";
    StripeNotices = 4, "this event of Stripe";
    TrackingCorrection = 4, "a change of a tracking number";
    Baskets = 5, "an order or a reservation of more than 100 lines";
    DisputeAmounts = 5, "a dispute about a part of a payment";
    OrderTerms = 5, "an order with `payment`, `reservation`, `included` or `stocked`";
    StaffRequests = 5, "this change of an order";

    // Tasks, workflows and documents
    CollectionList = 3, "the list of collections";
    ConcurrencyPerKey = 3, "`concurrency_per_key`";
    DocumentQueries = 3, "a query on documents";
    Indexes = 3, "an index";
    Purge = 3, "`purge`";
    QueueList = 3, "the list of queues";
    QueuePrefixKeys = 3, "an Idempotency-Key with the prefix of a queue";
    ReleaseReason = 3, "the `reason` of a release";
    RetryFailed = 3, "`retry-failed`";
    Runs = 3, "a workflow or an actor";
    TaskDeletion = 3, "the deletion of a task";
    TaskKeys = 3, "the `key` of a task";
    TaskLists = 3, "a list of tasks by queue and status";
    TaskRequests = 3, "a task that remembers the requests which have changed it";
    TaskRetry = 3, "the retry of a task";
    CarriedSignals = 4, "an unread signal that passes to the next journal of its run";
    DocumentBatches = 4, "a batch of documents";
    DocumentCounts = 4, "a count of documents";
    EmitOp = 4, "the op `emit`";
    JsonPatch = 4, "a JSON Patch";
    Questions = 4, "a question";
    RangeQueries = 4, "a query with `in`, `prefix` or a range of texts";
    ReplyOp = 4, "the op `reply`";
    RunReuse = 4, "`reuse`";
    StoppingAttempts = 4, "the notice that a cancelled attempt stops";
    WrappingCron = 4, "a cron range that wraps";
    Announcements = 5, "the announcement of a new run to its dispatcher";
    DispatcherNotes = 5, "a dispatcher's note for the next owner";
    EndOfWaits = 5, "the end of the long polls of a stopping node";
    TaskHooks = 5, "a hook of a task";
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
        let members = [("n1", Some(3)), ("n2", Some(2)), ("n3", None)].map(|(name, protocol)| (name.into(), protocol));
        let refusal = NotUpgraded::among(Feature::Purge, members.into_iter());
        assert_eq!(refusal.to_string(), "`purge` needs the new version on all nodes; not known to run it: n2, n3");
    }
}
