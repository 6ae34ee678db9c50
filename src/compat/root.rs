//! Old modules at the root of the crate.

/// The HTTP interface.
#[cfg(feature = "http")]
#[deprecated(note = "use `quorate::http`, and `quorate::shop` for `ingress::shop`")]
pub mod ingress {
    use crate::Cluster;
    pub use quorate_http::{
        Api, App, Draining, IdempotencyKey, Interface, Options, Readiness, RouteGroup, Routes, auth, body, change,
        conditions, console, extract, headers, identity, lists, openapi, problem, reply, resource, routes, serve, sse,
        table, time, tls,
    };

    /// Every route of a node, and a 404 problem for all other paths.
    #[deprecated(note = "use `Cluster::node_router`")]
    pub fn router(cluster: Cluster, options: &Options) -> axum::Router {
        cluster.node_router(options)
    }

    /// Every route of a node, for mounting in your own app.
    #[deprecated(note = "use `Cluster::http_router_with(&RouteGroup::ALL)`")]
    pub fn routes(cluster: Cluster, options: &Options) -> axum::Router {
        cluster.interface(options).routes(&RouteGroup::ALL)
    }

    /// Registers the shop.
    #[cfg(feature = "shop")]
    #[deprecated(note = "use `quorate::shop`")]
    pub mod shop {
        pub use crate::shop::{register, register_configured, register_trusting, register_with};
    }
}

/// Orders, payments and stock.
#[cfg(feature = "shop")]
#[deprecated(note = "use `quorate::shop`")]
pub mod commerce {
    pub use quorate_shop::{
        AdjustStock, CancelOrder, CreatePayment, Currency, FieldError, FulfillOrder, Money, Order, OrderView, Payment,
        PaymentView, PlaceOrder, PutStock, Reservation, ReservationView, ReturnOrder, SagaView, Stock, StockView,
        money, order, payment, reservation, stock,
    };

    /// The error in a field of a request.
    #[deprecated(note = "use `quorate::shop::FieldError`")]
    pub mod fields {
        pub use quorate_shop::FieldError;
    }

    /// Requests to a card gateway, and its responses.
    #[deprecated(note = "use `quorate::shop::gateway::messages`")]
    pub mod gateway {
        pub use quorate_shop::gateway::messages::{
            GatewayRequest, GatewayResponse, HANDLER, NextAction, Operation, key, operation_of,
        };
    }

    /// Orders, payments and reservations in progress.
    #[deprecated(note = "use `quorate::shop::in_progress`")]
    pub mod saga {
        pub use quorate_shop::in_progress::{Kind, STATUSES, SagaView, Step, UNDER_WAY, UNDER_WAY_AS};
    }

    /// The test cards of the sandbox.
    #[deprecated(note = "use `quorate::shop::gateway::cards`")]
    pub mod sandbox {
        pub use quorate_shop::gateway::cards::{SLOW_MS, SandboxAnswer, answer};
    }

    /// Times and durations as text.
    #[deprecated(note = "use `quorate::http::time`")]
    pub mod time {
        pub use quorate_http::time::{duration_ms, parse_rfc3339, rfc3339};
    }
}

/// Card gateways.
#[cfg(feature = "shop")]
#[deprecated(note = "use `quorate::shop::gateway`, and `quorate::config::Invalid`")]
pub mod gateway {
    pub use crate::config::Invalid;
    pub use quorate_shop::gateway::{
        Call, Error, HttpGateway, Kind, Options, PaymentGateway, Progress, Sandbox, StripeGateway, attempt_through,
        cards, handler, messages,
    };
}

/// Webhooks of the shop.
#[cfg(feature = "shop")]
#[deprecated(note = "use `quorate::shop::webhooks`")]
pub mod webhooks {
    use crate::{Builder, outbound::Trust};
    pub use quorate_shop::webhooks::{
        ALL, CONCURRENCY, COPY_VALID, CreateEndpoint, DeletedEndpoint, DeliveryView, ENDPOINTS_MAX, Endpoint,
        EndpointView, Endpoints, RotateSecret, SendEvents, UpdateEndpoint, announcement, delivery, endpoints, secret,
        view,
    };

    /// Registers the entities and handlers of webhooks.
    #[deprecated(note = "use `quorate::shop::webhooks::register` in `Builder::app`")]
    pub fn register(builder: Builder, trust: Trust) -> Builder {
        builder.app(|runtime| quorate_shop::webhooks::register(runtime, trust))
    }

    /// Requests about endpoints.
    #[deprecated(note = "use `quorate::shop::webhooks`")]
    pub mod request {
        pub use quorate_shop::webhooks::{CreateEndpoint, RotateSecret, UpdateEndpoint};
    }
}

/// The journal and the state store of one node.
#[deprecated(note = "use the crate `quorate_storage`, and `quorate::entity::GroupId`")]
pub mod storage {
    pub use quorate_entity::GroupId;
    pub use quorate_storage::{
        DiskSpace, DiskUsage, Done, ENTRY_BYTES_MAX, EntryRecord, Error, FORMAT, FORMAT_MIN, Faults, GroupState,
        MARK_BYTES_MAX, MemoryStorage, Options, PurgeStep, RECORD_BYTES_MAX, STATE_KEY_BYTES_MAX,
        STATE_VALUE_BYTES_MAX, SledStorage, StateChange, StateEngine, StateRead, Steps, Storage, WRITE_BYTES_MAX,
        Write, copy_store, create_data_dir, set_aside,
    };
}

/// Links between nodes.
#[deprecated(note = "use `quorate_net::transport`")]
pub mod transport {
    pub use quorate_net::transport::{
        BATCH_BYTES_MAX, Class, Counterpart, CutLink, Error, FRAME_BYTES_MAX, Handler, INTRODUCTION_BYTES_MAX,
        Identity, Introduced, LinkState, LinkView, Options, PROTOCOLS, Peer, StartError, Transport, is_up, start, tls,
    };

    /// Links within one process, which a test can cut and delay.
    #[deprecated(note = "use `quorate_net::transport::memory`")]
    pub mod memory {
        pub use quorate_net::transport::memory::Network;
    }
}

/// Gossip.
#[deprecated(note = "use `quorate_net::membership`")]
pub mod membership {
    pub use quorate_net::membership::{
        Counts, Datagrams, Engine, Error, Load, LocalRecord, MemberView, Membership, Options, PACKET_BYTES_MAX, Packet,
        RECORD_BYTES_MAX, Record, Refused, State, Udp, View, memory, start, start_with,
    };
}

/// Injected faults of the network.
#[deprecated(note = "use `quorate_net::impairment`")]
pub mod impairment {
    pub use quorate_net::impairment::{Condition, Direction, Impairment, Impairments, Path};
}

/// Logs, metrics and traces: use the crate `quorate_telemetry`.
// A list cannot follow the features of that crate, which a program can turn on by itself.
pub use quorate_telemetry as telemetry;

/// Raft groups.
#[deprecated(note = "use `quorate_runtime::replication`")]
pub mod replication {
    pub use quorate_runtime::replication::{
        Applied, COMMAND_TAG, Capacity, CommittedEntry, EntryKind, Group, Lag, Leadership, Machine, Options,
        PeerClient, Position, ProposeError, Proposed, ReadError, RpcKind, Service, SnapshotSink, SnapshotSource,
        log_end, parse_raft, tidy_closed,
    };
}

/// Ids of clusters and nodes.
#[deprecated(note = "use `quorate::entity`")]
pub mod catalog {
    pub use quorate_entity::{ClusterId, InstanceId, NodeId};
}

/// The applied state of a shard, its tasks and its clock.
#[deprecated(note = "use `quorate::cluster`, or `quorate_runtime::replica`")]
pub mod shard {
    pub use quorate_runtime::{
        cluster::{Clock, ClockHand, DeadEffect, DeadLetterStatus, TaskState, TaskStatus},
        replica::{
            Broken, Compared, ENTRIES_MAX, EffectId, Found, InvalidEffectId, ListEntry, ListPart, ListQuery,
            ListRequest, LogPlace, Mark, Options, Registry, ShardMachine, StateHash, Tap, Tapped, TaskContext,
            TaskError, TaskQueue, backup, checkpointed_index, options, typed_handler,
        },
    };
}

/// Fault injection, and the checks of the guarantees.
#[cfg(feature = "cli")]
#[deprecated(note = "use the crate `quorate_chaos`")]
pub mod chaos {
    pub use quorate_chaos::{
        Error, Fault, Kind, STATE_ENGINE_VARIABLE, Settings, check, history, load, local, network, plan, progress,
        report, run, schedule, suspended_clock, verdict,
    };
}
