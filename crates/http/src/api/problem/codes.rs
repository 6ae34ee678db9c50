//! The table of error codes. `tests/docs/manual/run --update` writes docs/reference/errors.md from it.

use axum::http::StatusCode;

/// Each entry has a comment that explains the error, and then its variant, code, status, title and fix.
macro_rules! codes {
    ($($(#[doc = $meaning:literal])+ $variant:ident $code:literal $status:ident $title:literal $fix:literal;)*) => {
        /// A stable error code. Each has a section in docs/reference/errors.md, and is explained at `/problems/<code>`.
        #[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
        #[non_exhaustive]
        pub enum Code { $(#[doc = concat!(" ", $title, ".\n")] $(#[doc = $meaning])+ $variant),* }

        impl Code {
            /// Every code, in the order of declaration.
            pub const ALL: &'static [Code] = &[$(Code::$variant),*];

            fn entry(self) -> (&'static str, StatusCode, &'static str, &'static str) {
                match self {
                    $(Code::$variant => ($code, StatusCode::$status, $title, $fix),)*
                }
            }
        }
    };
}

codes! {
    /// The body ended early, or a percent-encoding in the path is not UTF-8.
    BadRequest "bad-request" BAD_REQUEST "The request could not be read"
        "Correct the request as `detail` says. It will not succeed as it is.";

    /// The body is not JSON in UTF-8. Common causes are a trailing comma, single quotes, an empty body, and text after
    /// the end of the JSON.
    MalformedJson "malformed-json" BAD_REQUEST "The body is not valid JSON"
        "Correct the syntax at the line and column that `detail` names.";

    /// The route does not know the parameter, the parameter is given twice, or its value is not valid.
    InvalidParameter "invalid-parameter" BAD_REQUEST "A query parameter is unknown or has a bad value"
        "Remove or correct the parameter that `errors[0].field` names. For an unknown parameter, `detail` lists those \
         that the route accepts.";

    /// For example, `If-Match` and `If-None-Match` accept only `*` or a list of quoted tags, such as `"3", "4"`.
    InvalidHeader "invalid-header" BAD_REQUEST "A request header has a bad value"
        "Correct or remove the header that `errors` names. Send an `ETag` exactly as you received it, with its \
         quotes.";

    /// `POST /v1/orders` and `POST /v1/payments` require this header, so that a retry cannot charge a card twice.
    IdempotencyKeyMissing "idempotency-key-missing" BAD_REQUEST "This route requires an Idempotency-Key"
        "Send an `Idempotency-Key` header. Use a new key, such as a UUID, for each operation, and the same key for \
         each retry of that operation.";

    /// The key is malformed, or the header was sent twice.
    IdempotencyKeyInvalid "idempotency-key-invalid" BAD_REQUEST "The Idempotency-Key cannot be used"
        "Send one key of 1 to 255 visible ASCII characters. Quotes around the key are optional, and do not count.";

    /// The resource does not exist, or its id is not valid. If you read with `?consistency=local`, a new resource may
    /// not have reached this node yet.
    NotFound "not-found" NOT_FOUND "There is no such resource"
        "Check the id in the path.";

    /// No route has this path. A path with a trailing slash counts as a different path.
    RouteNotFound "route-not-found" NOT_FOUND "There is no such route"
        "Compare the path with those in `/openapi.json`.";

    /// The node that owns the entity's shard does not know the entity type.
    UnknownEntityType "unknown-entity-type" NOT_FOUND "No such entity type is registered"
        "Check the name of the type. Register the type on every node with `Builder::entity`, or finish the upgrade \
         that adds it.";

    /// The path exists, but not with this HTTP method.
    MethodNotAllowed "method-not-allowed" METHOD_NOT_ALLOWED "The route does not support this method"
        "Use one of the methods that the `allow` header lists.";

    /// The node did not receive the whole body within `http.body_read_timeout` after the headers.
    RequestTimeout "request-timeout" REQUEST_TIMEOUT "The request body arrived too slowly"
        "Send the request again, without pauses in its body. If your clients have slow connections, raise \
         `http.body_read_timeout`.";

    /// The request has no bearer token, or one that this node does not know. In the second case, the header
    /// `www-authenticate` has `error="invalid_token"`. The node checks the token first, so a path without a route gets
    /// this error, too.
    ///
    /// If only one node refuses the token, its `http.tokens` differ from those of the other nodes. See
    /// docs/operate/security.md#access-tokens.
    Unauthorized "unauthorized" UNAUTHORIZED "An access token is required"
        "Send `Authorization: Bearer …` with a token from `quorate tokens create` or the node's `http.tokens`. The \
         command `quorate` takes the token from `--token`, `--token-file` or `QUORATE_TOKEN`.";

    /// A browser sent this write for a page of another site. The node sees that from the header `Sec-Fetch-Site`, or
    /// from an `Origin` that differs from the `Host`. It refuses such a write even with a valid token, because any web
    /// page could otherwise use its visitors' browsers to reach a node.
    CrossSite "cross-site" FORBIDDEN "The request comes from another web site"
        "Add the page's origin to `http.trusted_origins`. Or serve the page from the node's address, perhaps through \
         a proxy, or send the request from a program other than a browser.";

    /// The token is valid, but its role, which the field `role` names, lacks the right for this request. Or its
    /// scopes do not cover the request, and `detail` names the scope that is missing. See docs/operate/security.md#access-tokens.
    Forbidden "forbidden" FORBIDDEN "The token's role does not allow this"
        "Send a token with the role that `needs` names, or with the missing scope. The roles are `metrics`, `read`, \
         `write` and `admin`, and each includes those before it.";

    /// A node without `http.tokens` serves only requests from a loopback address, such as 127.0.0.1. Another address of
    /// the node's own machine does not count. `http.open` lifts this rule, except for `/admin/v1`, which also refuses
    /// requests that come through a proxy. See docs/operate/security.md#without-tokens.
    ///
    /// A Rust app with a server of its own also causes this error if it does not pass on its clients' addresses.
    /// See docs/rust/embedding-http.md#http-routes-in-your-own-app.
    LocalOnly "local-only" FORBIDDEN "Without access tokens, this request is accepted only from the node's own machine"
        "Configure `http.tokens` on every node, and send a token. Or send the request to 127.0.0.1 on the node's own \
         machine, for example with `kubectl exec quorate-0 -- quorate status`.";

    /// A node without `http.tokens` answers only to its own host names, so that the pages of other web sites cannot use
    /// it. See docs/operate/security.md#without-tokens.
    UnknownHost "unknown-host" FORBIDDEN "Without access tokens, the node answers only to its own host names"
        "Send the request to `localhost` or 127.0.0.1, or add the name to `http.hosts`. If other machines use the node, \
         configure `http.tokens`, or set `http.open`.";

    /// The node was started without `--allow-faults`.
    FaultsNotAllowed "faults-not-allowed" FORBIDDEN "This node does not allow faults to be injected"
        "For a test, start the node with `--allow-faults`. Never do this in production.";

    /// For example, an order that has been shipped can be returned, but not cancelled. A payment can be captured or
    /// voided only while it is `authorized` and before its `expires_at`. It can be refunded only once it is `captured`.
    IllegalTransition "illegal-transition" CONFLICT "The resource's state does not allow this"
        "Read the resource, and choose another action. The field `state` has its present state, and `allowed` lists \
         the states that can follow.";

    /// One SKU of a reservation is not available, so nothing was reserved. The field `sku` names that SKU, and
    /// `available` has the number of its units that are left. `reason` is `insufficient-stock` or `unknown-sku`.
    OutOfStock "out-of-stock" CONFLICT "There is not enough stock"
        "Ask for fewer units of the SKU, or wait for new stock. Send the new request with a new `Idempotency-Key`.";

    /// One example is an adjustment that would leave less stock than is reserved.
    ///
    /// For payments and webhook endpoints, the field `reason` names the cause:
    ///
    /// | `reason` | cause |
    /// |---|---|
    /// | `exceeds-authorized` | The capture is larger than the authorized amount. |
    /// | `exceeds-captured` | The refunds, including pending ones, would exceed the captured amount. |
    /// | `too-many-refunds` | The payment already has 100 refunds. |
    /// | `operation-in-progress` | The gateway has not responded to a void yet. A void that is sent with `Prefer: wait` waits for that response. |
    /// | `no-gateway` | An order or a payment names a card, and `gateway.kind` is `none`. |
    /// | `gateway-not-stripe` | You asked for a reconciliation, and `gateway.kind` is not `stripe`. |
    /// | `gateway-refused` | Stripe refused a request for its records. Check that the API key is right, and that it may read PaymentIntents, refunds and disputes. |
    /// | `too-many-endpoints` | There are already 16 webhook endpoints. |
    /// | `too-many-secrets` | The endpoint still signs with 3 secrets that were replaced. |
    Conflict "conflict" CONFLICT "The request conflicts with the current state of the resource"
        "Read the resource, correct the request as `detail` says, and send it with a new `Idempotency-Key`.";

    /// Only the order that `order_id` names can capture, void or refund this payment. Otherwise an order could be
    /// confirmed but not paid, or be refunded twice.
    PaymentBelongsToOrder "payment-belongs-to-order" CONFLICT "The payment is controlled by its order"
        "Cancel the order, or return what was shipped. The order then voids or refunds its payment. To charge a card \
         without an order, use `POST /v1/payments`.";

    /// The worker's lease on the task has expired, or the token is not that of the task's present lease. The task has
    /// ended, or goes to another worker. The field `state` has its status. See docs/reference/tasks.md#workers.
    LeaseLost "lease-lost" CONFLICT "The lease of the task is not yours any more"
        "Stop working on the task, and lease another one. If a task takes long, extend its lease before the lease \
         expires.";

    /// The stored state of the resource breaks the rules of its own type, so the cluster refuses to change it. You can
    /// still read it, and a retry of an earlier request still gets its first response. See
    /// docs/operate/operations.md#broken-invariants.
    Frozen "frozen" CONFLICT "The resource violates an invariant and is frozen"
        "Nothing happened. An operator must deploy a corrected build. `GET /admin/v1/violations` and the nodes' logs \
         say what is wrong.";

    /// The entity accepts no commands, but you can still read it. See
    /// docs/operate/operations.md#an-entity-that-floods-the-others.
    Stopped "stopped" CONFLICT "An operator has stopped the resource"
        "Nothing happened. Send the request again after an operator has run `quorate entity TYPE ID --resume`.";

    /// A backup can be restored only into a new cluster that has accepted no writes. See
    /// docs/operate/backup.md#restoring.
    NotEmpty "not-empty" CONFLICT "The cluster already contains data"
        "Start a new cluster with empty data directories, and restore into that one. If your app writes by itself, set \
         `QUORATE_AWAIT_RESTORE=1` in the environment of every node.";

    /// The backup is intact, but this cluster cannot restore it.
    ///
    /// | `detail` names | what to do |
    /// |---|---|
    /// | a newer format, or a newer version of an entity type | Restore with the build that wrote the backup, or with a later one. |
    /// | an unknown entity type, or the `task handler` of a job | Restore with a program that registers that type or handler. |
    /// | a member with an older build | Upgrade that member. |
    /// | a value of format 1 that cannot be converted | See docs/operate/upgrading.md#from-010. |
    IncompatibleBackup "incompatible-backup" CONFLICT "The backup does not fit this cluster"
        "Restore into a cluster whose nodes all have the version, the entity type or the handler that `detail` names.";

    /// The header `If-Match` does not name the present version of the resource, or the header `If-None-Match` of a
    /// write does name it. The field `version` has the present version.
    ///
    /// In both headers, `*` matches every version of a resource that exists. A resource that is absent, deleted or
    /// expired has version 0.
    VersionMismatch "version-mismatch" PRECONDITION_FAILED "The resource has changed"
        "Read the resource again. If you still want the change, send the new `ETag` as `If-Match`.";

    /// The body, a file to import, a document, or the payload or result of a task exceeds its limit. See
    /// docs/reference/limits.md.
    PayloadTooLarge "payload-too-large" PAYLOAD_TOO_LARGE "The body is too large"
        "Send less than the limit that `detail` names. Store large data elsewhere, and send its address.";

    /// The change does not fit into one entry of the Raft log. `detail` has its size and the limit.
    DecisionTooLarge "decision-too-large" PAYLOAD_TOO_LARGE "The change is too large for one step"
        "Nothing happened. Split the request into smaller ones.";

    /// The body has no `Content-Type`, or one that the route does not accept. Or it has a character set other than
    /// UTF-8, or a `Content-Encoding` other than gzip.
    ///
    /// An import accepts other character sets, but no workbook, so save the sheet as CSV. See docs/shop/tables.md.
    UnsupportedMediaType "unsupported-media-type" UNSUPPORTED_MEDIA_TYPE "The route does not accept this kind of body"
        "Send the `Content-Type` that `detail` names. Most routes take `application/json`. `/admin/v1/restore` takes \
         `application/octet-stream`, without compression.";

    /// The JSON is well-formed, but a field is missing, unknown, of a wrong type or out of range. `errors` lists each
    /// such field by its path. These rules are often missed:
    ///
    /// - An amount of money is a whole number of minor units, such as cents, and never a float. It ranges from 0 to
    ///   999999999999999. The amount of a payment is at least 1.
    /// - A quantity is at least 1.
    /// - A currency is an ISO 4217 code, and all amounts of one resource have the same currency.
    ///
    /// An import lists its first 100 errors with their line, column and value, and counts the rest in `more_errors`. If
    /// it finds no column of SKUs or units, name the columns in the request. The field `headers` then lists the headers
    /// of the file. See docs/shop/tables.md.
    ValidationFailed "validation-failed" UNPROCESSABLE_ENTITY "The request has invalid values"
        "Correct every field that `errors` names.";

    /// The data that was sent for a restore is not a backup, was changed on its way, or is incomplete. `detail` names
    /// the position of the bad byte. If the data before that position was good, the cluster keeps it, and responds to
    /// other requests with 503 `restoring` until the restore is complete.
    DamagedBackup "damaged-backup" UNPROCESSABLE_ENTITY "The file is not a complete backup"
        "Send the whole backup again, or another copy of it. `quorate restore` checks a file before it sends \
         anything.";

    /// The key was used before with another method, path or body.
    ///
    /// When the node compares two JSON bodies, it ignores white space and the order of fields. They do count if a body
    /// has half of a surrogate pair, a number beyond the range of a 64-bit float, or 128 or more levels of nesting.
    IdempotencyKeyReused "idempotency-key-reused" UNPROCESSABLE_ENTITY "The Idempotency-Key belongs to another request"
        "Use a new key for a new operation. For a retry, send exactly the request that you sent first.";

    /// More requests arrive than the cluster can serve in time, or the node or the shard has reached the limit that
    /// `detail` names.
    Overloaded "overloaded" TOO_MANY_REQUESTS "A limit of the cluster is reached"
        "Nothing happened. Wait for `retry-after` seconds, and then retry with growing pauses. If the error \
         continues, add nodes or raise the limit.";

    /// This is a defect of the server. The response has no details on purpose. If the request was a write, it may have
    /// taken effect.
    Internal "internal" INTERNAL_SERVER_ERROR "The server failed"
        "Search the nodes' logs for the `trace_id`, and report the defect. Retry a write only with the same \
         `Idempotency-Key`.";

    /// The entity's code panicked. Or it returned a decision that has an unreadable value, or a command to an invalid
    /// id. The same command fails again as long as the entity is in the same state. A request for a list also gets this
    /// error, so that the list never silently omits such an entity.
    EntityFailed "entity-failed" INTERNAL_SERVER_ERROR "The entity failed while deciding"
        "Nothing happened. Correct the entity's code. To find the cause, search for the `trace_id` in the log of the \
         node that owns the entity's shard.";

    /// Too few replicas of the shard can be reached, or they are electing a new owner (Raft leader). Reads with
    /// `?consistency=local` still work. See docs/operate/operations.md#no-quorum.
    NoQuorum "no-quorum" SERVICE_UNAVAILABLE "No majority of the data's replicas can be reached"
        "Nothing happened. Retry after `retry-after` seconds. If the error continues, restart enough nodes for a \
         majority. `quorate shards` shows which shards lack one.";

    /// `quorate restore` has begun, and is not complete yet. Or the cluster was started with `QUORATE_AWAIT_RESTORE=1`,
    /// and waits for that command.
    Restoring "restoring" SERVICE_UNAVAILABLE "A backup is being restored"
        "Nothing happened. Wait until `quorate restore` has ended. If it was interrupted, run it again with the same \
         file at any node, and it continues.";

    /// The node was told to stop, and accepts no more work.
    ShuttingDown "shutting-down" SERVICE_UNAVAILABLE "This node is stopping"
        "Nothing happened. Send the request to another node. Let your load balancer check `/readyz`, so that it \
         avoids a node that is stopping.";

    /// A health probe gets this response while the node has not joined its cluster, has not recovered its shards, or is
    /// stopping. `/readyz?verbose` lists the checks.
    ///
    /// If the check `joined` keeps failing, the node cannot reach its seeds, so check `node.seeds` and the network. If
    /// the check `shards` keeps failing, the node cannot catch up, so check that a majority of the other nodes is up.
    ///
    /// Any request gets it if it depends on a setting in which a node differs from its cluster. `detail` names the setting.
    /// Nothing happened. See docs/operate/settings.md.
    NotReady "not-ready" SERVICE_UNAVAILABLE "This node is not ready"
        "Wait until `/readyz` responds with 200, or use another node. `/readyz?verbose` names the check that fails.";

    /// The node has `http.connections_max` connections, and each has a request in progress. It closes the new
    /// connection. See docs/operate/deployment.md#files-and-memory.
    TooManyConnections "too-many-connections" SERVICE_UNAVAILABLE "This node has reached its maximum number of connections"
        "Spread the clients over the nodes. Or raise `http.connections_max`, together with the process's limit on \
         open files.";

    /// Other requests in progress, or their responses, use too much of `http.body_memory_max`. Large requests are
    /// refused first.
    BodyMemoryFull "body-memory-full" SERVICE_UNAVAILABLE "This node has no memory left for request bodies"
        "Nothing happened. Retry after `retry-after` seconds, or use another node. If the error continues, look for \
         clients that send or read slowly, or raise `http.body_memory_max`.";

    /// No majority of the shard's replicas has free disk space. Reads still work. See
    /// docs/operate/operations.md#a-full-disk.
    DiskFull "disk-full" INSUFFICIENT_STORAGE "The nodes' disks are full"
        "Nothing happened. Free disk space on the nodes where the metric `quorate_disk_read_only` is 1, or give them \
         larger disks. Writes then resume within seconds.";

    /// The node that owns the shard received the write, but then failed or did not respond in time. The write may have
    /// taken effect.
    OutcomeUnknown "outcome-unknown" GATEWAY_TIMEOUT "It is not known whether the change was made"
        "Send the request again with the same `Idempotency-Key`. If the write has taken effect, you get its first \
         response. Otherwise it takes effect now. If you sent no key, read the resource before you retry.";

    /// The request uses a feature whose data some member of the cluster could not read. `detail` names the members that
    /// run an older version, or that this node has not seen since its own upgrade.
    ///
    /// A Rust app also gets this error if a node runs a build of the app that does not know the entity's type, the
    /// command, one of its events, or the version of a list. See docs/operate/upgrading.md.
    Upgrading "upgrading" SERVICE_UNAVAILABLE "The request needs a version that not all nodes run yet"
        "Nothing happened. Upgrade, start or remove the nodes that `detail` names, and send the request again.";

    /// An operator has paused all writes with `quorate hold`. Reads still work. The cluster does not store this refusal
    /// under the `Idempotency-Key`. If a batch or an import was in progress when the hold began, a part of it may be
    /// done. See docs/operate/backup.md#holding-the-cluster.
    Held "held" SERVICE_UNAVAILABLE "An operator has held the cluster"
        "Retry after `retry-after` seconds, with the same `Idempotency-Key`. An operator ends the hold with `quorate \
         hold --off`.";

    /// This partition (`part`) of the feed has not returned this `cursor`. The cursor was changed or cut short, or it
    /// belongs to another partition. See docs/reference/feed.md.
    InvalidCursor "invalid-cursor" BAD_REQUEST "The cursor is not one of this part of the feed"
        "Send the `cursor` from a page of the same partition unchanged. Or start with `snapshot`, `oldest` or `now`.";

    /// The feed is off because no entity type is published. See docs/reference/feed.md.
    FeedOff "feed-off" CONFLICT "The feed of changes is off"
        "Publish types with `PUT /admin/v1/feed`. Then start to read with `cursor=snapshot`.";

    /// Some changes after the cursor are older than the feed's `retention`, so the cluster has deleted them. See
    /// docs/reference/feed.md.
    CursorExpired "cursor-expired" GONE "Changes after the cursor were deleted"
        "Start again with `cursor=snapshot`, and delete from your copy what the snapshot does not contain. A longer \
         `retention` prevents this error.";

    /// The cursor is from another cluster, or from before a restore or resharding. Or the feed was off in the meantime,
    /// or the published types have changed. See docs/reference/feed.md.
    FeedReset "feed-reset" GONE "The cursor does not continue this feed"
        "If the problem has `successors`, go on with each of those cursors, and you miss nothing. Otherwise list the \
         feed's partitions again, because their number may have changed. Start each with `cursor=snapshot`, \
         and delete from your copy what the snapshots do not contain.";

    /// A query needs an index that fits it. The field `index` lists the fields of an index that would fit. See
    /// docs/reference/documents.md#finding-documents.
    NoIndex "no-index" UNPROCESSABLE_ENTITY "The collection has no index for this query"
        "Add that index to the collection with `PUT /v1/collections/{collection}`. The request replaces the list of \
         indexes, so send the existing ones, too.";

    /// The index that the field `index` names does not contain all documents yet. The cluster builds an index after you
    /// declare it, and again after a restore. The build pauses while an operator holds the cluster, and while its disks
    /// are full.
    IndexBuilding "index-building" CONFLICT "The index for this query is not ready yet"
        "Send the query again when `GET /v1/collections/{collection}` shows the index as `ready`.";

    /// The workflow run has 1,000 unread signals, or the actor has 1,000 waiting messages. See docs/reference/runs.md.
    InboxFull "inbox-full" TOO_MANY_REQUESTS "The workflow or the actor has too many unread signals or messages"
        "Nothing happened. Retry after `retry-after` seconds, with the same `Idempotency-Key`. If the error \
         continues, check whether the run is blocked, and whether a worker serves its kind.";

    /// A worker gets this code when its commit would take the journal of a workflow run beyond a limit. The commit is
    /// not recorded, and the run is blocked. See docs/reference/runs.md#limits.
    ///
    /// Resuming the run with unchanged code blocks it again. New code must replay every recorded operation before it
    /// restarts the run. In Python, write `if ctx.should_restart and not ctx.is_replaying: ctx.restart(…)` at the place
    /// where the journal ends. See docs/operate/monitoring.md#quoraterunsblocked.
    JournalFull "journal-full" PAYLOAD_TOO_LARGE "The journal of the workflow is full"
        "To save this run, deploy code that calls `restart` right after the last recorded operation, and resume the \
         run. Otherwise cancel it with `force`, which skips its compensations. For new runs, split the workflow with \
         `restart` or child workflows.";

    /// An actor keeps its replies for 10 minutes, and only the latest 128 KiB of them. A workflow run keeps the latest
    /// 32 KiB of its replies to questions. See docs/reference/runs.md#actors.
    ReplyForgotten "reply-forgotten" GONE "The actor does not keep this reply any more"
        "Do not send the message again. It has taken effect, unless a client deleted the actor before the message \
         ran. Read the state of the actor instead.";

    /// The actor's code has rejected the message, or an operator has skipped it. The message has changed nothing. A
    /// workflow that rejects a question causes this error, too.
    ActorRejected "actor-rejected" UNPROCESSABLE_ENTITY "The actor has rejected the message"
        "Read the reason in the field `error`. Send a corrected message with a new `Idempotency-Key`.";

    /// A hosted actor of a Rust app has panicked or returned an error after it had begun the request. The request may
    /// have taken effect. The actor restarts after a pause. See docs/rust/actors.md#supervision.
    ActorFailed "actor-failed" GATEWAY_TIMEOUT "A hosted actor has failed on the request"
        "Check whether the request has taken effect before you send it again. `GET /admin/v1/actors` shows the \
         actor's last error.";

    /// A hosted actor of a Rust app cannot start, or has not started in time. `detail` has the reason. See
    /// docs/rust/actors.md#requests.
    ActorDown "actor-down" SERVICE_UNAVAILABLE "A hosted actor is not running"
        "Nothing happened. Retry after `retry-after` seconds. If the error continues, remove the cause that `detail` \
         names.";

    /// The replicas of a shard have different data, and no majority agrees on one version. The cluster takes no backups
    /// meanwhile. See docs/operate/operations.md#wrong-replicas.
    ReplicasDiffer "replicas-differ" CONFLICT "The replicas of a shard differ"
        "Nothing happened. An operator must choose between the replicas, with `quorate replicas` and `quorate refill`.";
}

impl Code {
    /// The code as clients see it, such as `not-found`.
    pub fn as_str(self) -> &'static str {
        self.entry().0
    }

    /// The HTTP status of every response with this code.
    pub fn status(self) -> StatusCode {
        self.entry().1
    }

    /// A short summary, the same for every problem with this code.
    pub fn title(self) -> &'static str {
        self.entry().2
    }

    /// The recommended action, in a few sentences.
    pub fn fix(self) -> &'static str {
        self.entry().3
    }

    /// The URI path that identifies the kind of problem.
    pub fn uri(self) -> String {
        format!("/problems/{}", self.as_str())
    }

    /// The inverse of `as_str`; `None` for an unknown code.
    pub fn parse(code: &str) -> Option<Self> {
        Self::ALL.iter().copied().find(|known| known.as_str() == code)
    }

    /// The code for an error response that a layer below made, such as a rejection by the framework.
    pub fn of_status(status: StatusCode) -> Self {
        match status {
            StatusCode::NOT_FOUND => Self::RouteNotFound,
            StatusCode::METHOD_NOT_ALLOWED => Self::MethodNotAllowed,
            StatusCode::PAYLOAD_TOO_LARGE => Self::PayloadTooLarge,
            StatusCode::UNSUPPORTED_MEDIA_TYPE => Self::UnsupportedMediaType,
            status if status.is_server_error() => Self::Internal,
            _ => Self::BadRequest,
        }
    }
}
