//! [`OrderChange`], and the tap that gives it to a program.
//!
//! A program sees whole decisions, because the states between their events are never visible.

use crate::{Order, OrderView, order::Status, webhooks::events::apply};
use quorate_entity::Effect;
use quorate_runtime::cluster::{Tap, Tapped};
use std::sync::Arc;

/// One change of an order, which is committed as a whole.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct OrderChange {
    /// The order before the change; `None` if it is new.
    pub before: Option<OrderView>,
    /// The order after the change.
    pub after: OrderView,
    /// The names of its webhooks, without `order.`.
    announced: Vec<&'static str>,
}

struct Reaction<F>(F);

impl OrderChange {
    /// True if the change has the webhook of this status, even if the order has passed it in the same change. That is so for
    /// each shipment and each return, and not when an order comes back from `NeedsAttention`. A new order has reached
    /// `Pending`.
    ///
    /// ```
    /// # use quorate_shop::{library::*, order::Status as OrderStatus};
    /// fn is_sale(change: &OrderChange) -> bool {
    ///     change.reached(OrderStatus::Confirmed)
    /// }
    /// ```
    pub fn reached(&self, status: Status) -> bool {
        if status == Status::Pending { self.before.is_none() } else { self.announced.contains(&status.name()) }
    }

    fn of(decided: &Tapped<'_, Order>) -> Option<Self> {
        let Tapped { context, state, events } = *decided;
        let mut next = state.clone();
        let announced = events.iter().filter_map(|event| apply::<Order>(&mut next, event)).collect();
        let after = OrderView::of(context.id, &next, context.version + events.len() as u64)?;
        Some(Self { before: OrderView::of(context.id, state, context.version), after, announced })
    }
}

/// A tap that commits the tells and jobs of `react` with each change of an order.
pub fn reaction(react: impl Fn(&OrderChange) -> Vec<Effect> + Send + Sync + 'static) -> Arc<dyn Tap<Order>> {
    Arc::new(Reaction(react))
}

impl<F: Fn(&OrderChange) -> Vec<Effect> + Send + Sync + 'static> Tap<Order> for Reaction<F> {
    fn effects(&self, decided: &Tapped<'_, Order>) -> Vec<Effect> {
        let Some(change) = OrderChange::of(decided) else { return Vec::new() };
        let mut effects = (self.0)(&change);
        // The other kinds would act on the order itself: erase it, replace its timers, or send it replies.
        let count = effects.len();
        effects.retain(|effect| matches!(effect, Effect::Tell { .. } | Effect::Task(_) | Effect::TimedTask(_)));
        if effects.len() < count {
            let order = decided.context.id;
            tracing::error!(order, "`on_order` may return only tells and jobs; its other effects are dropped");
        }
        effects
    }
}
