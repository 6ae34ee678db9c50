//! Changes by people: the units on hand, and the limit for backorders.

use super::{
    Event, ON_HAND_MAX, Rejection, Reply, State, Stock, Supply,
    messages::{Outcome, Setting, Units},
    serve::StockDraft,
};
use quorate_entity::{Context, Decision};

/// Decides a change that came as a command of format 2. It is stored and answered in that format.
pub(super) fn decide_plain(state: &State, supply: Supply, context: &Context<'_>) -> Decision<Stock> {
    match draft(state, supply, context) {
        Ok(draft) => {
            let reply = Reply::Levels(draft.levels);
            draft.accept_with(reply)
        }
        Err(rejection) => Decision::reject(rejection),
    }
}

pub(super) fn decide(state: &State, supply: Supply, context: &Context<'_>) -> Decision<Stock> {
    let counted = match supply {
        Supply::Set(Setting { units: Some(Units::Counted(counted)), .. })
        | Supply::Count(Setting { units: Some(Units::Counted(counted)), .. }) => Some(counted),
        _ => None,
    };
    let mut draft = match draft(state, supply, context) {
        Ok(draft) => draft,
        Err(rejection) => return Decision::reject(rejection),
    };
    let outcome = match (state.levels.listed, draft.events.is_empty()) {
        (false, _) => Outcome::Created,
        (true, false) => Outcome::Changed,
        (true, true) => Outcome::Unchanged,
    };
    let begins_tracking = !state.shelf.is_tracked() && state.unshipped().is_some();
    if let Some(event) = draft.events.first_mut().filter(|_| begins_tracking || counted.is_some())
        && let Event::Put { on_hand, backorder_limit, previous } = *event
    {
        *event = Event::Set { on_hand, backorder_limit, previous, counted };
    }
    let reply = match draft.missing {
        0 => Reply::Supplied { levels: draft.levels, unshipped: state.unshipped(), outcome },
        missing => Reply::Short { levels: draft.levels, unshipped: state.unshipped(), outcome, missing },
    };
    draft.accept_with(reply)
}

/// The reply that a change would get.
pub(super) fn preview(state: &State, supply: Supply, id: &str) -> Result<Reply, Rejection> {
    let context = Context { id, version: state.version, now_ms: 0, random: 0 };
    match decide(state, supply, &context) {
        Decision::Accept { reply, .. } => Ok(reply),
        Decision::Reject(rejection) => Err(rejection),
    }
}

fn draft<'a>(state: &'a State, supply: Supply, context: &Context<'_>) -> Result<StockDraft<'a>, Rejection> {
    match supply {
        Supply::Set(setting) => set(state, setting, 0, context),
        Supply::Count(setting) => set(state, setting, missing_units(state, setting), context),
        Supply::Adjust { delta, reason } => adjust(state, delta, reason, context),
    }
}

/// The number of reserved and unshipped units that a count lacks.
fn missing_units(state: &State, setting: Setting) -> u64 {
    let Some(Units::Counted(counted)) = setting.units else { return 0 };
    (state.levels.reserved + state.unshipped().unwrap_or(0)).saturating_sub(counted)
}

/// The `missing` units are added to a count, because their owners keep them.
fn set<'a>(
    state: &'a State,
    setting: Setting,
    missing: u64,
    context: &Context<'_>,
) -> Result<StockDraft<'a>, Rejection> {
    if !setting.create && !state.levels.listed {
        return Err(Rejection::NotFound);
    }
    let mut draft = StockDraft::of(state);
    draft.levels = state.levels_to_set();
    let on_hand = match setting.units {
        None => draft.levels.on_hand,
        Some(Units::OnHand(on_hand)) => on_hand,
        Some(Units::Counted(counted)) => {
            let unshipped = state.unshipped().ok_or(Rejection::UnshippedUnknown)?;
            (counted + missing).checked_sub(unshipped).ok_or(Rejection::BelowUnshipped { counted, unshipped })?
        }
    };
    if on_hand > ON_HAND_MAX {
        return Err(Rejection::TooMany { on_hand_max: ON_HAND_MAX });
    }
    if on_hand < state.levels.reserved {
        return Err(Rejection::BelowReserved { on_hand, reserved: state.levels.reserved });
    }
    let backorder_limit = setting.backorder_limit.unwrap_or(draft.levels.backorder_limit);
    draft.levels.put(on_hand, backorder_limit);
    if setting.units.is_some() {
        draft.missing = missing;
    }
    // A repeated PUT changes nothing and records no event.
    if draft.levels == state.levels && draft.missing == state.shelf.missing {
        return Ok(draft);
    }
    draft.events.push(Event::Put { on_hand, backorder_limit, previous: state.last_supply });
    Ok(draft.serve(context))
}

fn adjust<'a>(
    state: &'a State,
    delta: i64,
    reason: String,
    context: &Context<'_>,
) -> Result<StockDraft<'a>, Rejection> {
    if !state.levels.listed {
        return Err(Rejection::NotFound);
    }
    let available = state.levels.available().max(0) as u64;
    // Reserved units cannot be removed.
    let on_hand = state.levels.on_hand.checked_add_signed(delta).filter(|on_hand| *on_hand >= state.levels.reserved);
    if on_hand.ok_or(Rejection::InsufficientStock { available })? > ON_HAND_MAX {
        return Err(Rejection::TooMany { on_hand_max: ON_HAND_MAX });
    }
    let mut draft = StockDraft::of(state);
    // The backorder limit does not apply. It limits new orders, and units that are missing are missing.
    draft.levels.adjust(delta);
    draft.events.push(Event::Adjusted { delta, reason, previous: state.last_supply });
    Ok(draft.serve(context))
}
