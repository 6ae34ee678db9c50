//! Old modules at the root of the crate.

/// The HTTP interface.
#[cfg(feature = "http")]
#[deprecated(note = "use `quorate::http`, and `quorate::shop` for `ingress::shop`")]
pub mod ingress {
    use crate::Cluster;
    pub use quorate_http::*;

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
        pub use quorate_shop::gateway::messages::*;
    }

    /// Orders, payments and reservations in progress.
    #[deprecated(note = "use `quorate::shop::in_progress`")]
    pub mod saga {
        pub use quorate_shop::in_progress::*;
    }

    /// The test cards of the sandbox.
    #[deprecated(note = "use `quorate::shop::gateway::cards`")]
    pub mod sandbox {
        pub use quorate_shop::gateway::cards::*;
    }

    /// Times and durations as text.
    #[deprecated(note = "use `quorate::http::time`")]
    pub mod time {
        pub use quorate_http::time::*;
    }
}

/// Card gateways.
#[cfg(feature = "shop")]
#[deprecated(note = "use `quorate::shop::gateway`, and `quorate::config::Invalid`")]
pub mod gateway {
    pub use crate::config::Invalid;
    pub use quorate_shop::gateway::*;
}

/// Webhooks of the shop.
#[cfg(feature = "shop")]
#[deprecated(note = "use `quorate::shop::webhooks`")]
pub mod webhooks {
    use crate::{Builder, outbound::Trust};
    pub use quorate_shop::webhooks::*;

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
    pub use quorate_storage::*;
}

/// Links between nodes.
#[deprecated(note = "use `quorate_net::transport`")]
pub mod transport {
    pub use quorate_net::transport::*;

    /// Links within one process, which a test can cut and delay.
    #[deprecated(note = "use `quorate_net::transport::memory`")]
    pub mod memory {
        pub use quorate_net::transport::memory::*;
    }
}

/// Gossip.
#[deprecated(note = "use `quorate_net::membership`")]
pub mod membership {
    pub use quorate_net::membership::*;
}

/// Injected faults of the network.
#[deprecated(note = "use `quorate_net::impairment`")]
pub mod impairment {
    pub use quorate_net::impairment::*;
}

/// Logs, metrics and traces.
#[deprecated(note = "use the crate `quorate_telemetry`")]
pub mod telemetry {
    pub use quorate_telemetry::*;
}

/// Raft groups.
#[deprecated(note = "use `quorate_runtime::replication`")]
pub mod replication {
    pub use quorate_runtime::replication::*;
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
        replica::*,
    };
}

/// Fault injection, and the checks of the guarantees.
#[cfg(feature = "cli")]
#[deprecated(note = "use the crate `quorate_chaos`")]
pub mod chaos {
    pub use quorate_chaos::*;
}
