//! Runs `evolve`, `rows` and `check`, which a replica calls under the lock of its state.
//!
//! The caller cannot wait for a free thread, and the calls are many. So a call runs in place, and only notes itself in a
//! slot of its thread, where the watchdog sees it. Code that has blocked once is handed off for its next calls.

use super::{BLOCKING_TICKS, Call, Code, Running, SLOW_TICKS, Way, hand_off, runtime_of_worker};
use parking_lot::Mutex;
use quorate_entity::EntityKey;
use std::{
    cell::OnceCell,
    sync::{
        Arc, Weak,
        atomic::{AtomicBool, Ordering},
    },
    time::Instant,
};
use tokio::runtime;

/// The call that a thread is in.
type Slot = Mutex<Option<Running>>;

thread_local! {
    static SLOT: OnceCell<Arc<Slot>> = const { OnceCell::new() };
}

/// The slots of all threads, each with its runtime.
static SLOTS: Mutex<Vec<(runtime::Id, Weak<Slot>)>> = Mutex::new(Vec::new());
/// The code that has blocked, with the number of its calls that must still be handed off.
static BLOCKING: Mutex<Vec<(Code, u32)>> = Mutex::new(Vec::new());
/// False if [`BLOCKING`] is empty. Calls then need no shared lock.
static ANY_BLOCKING: AtomicBool = AtomicBool::new(false);

/// Runs code of an entity. `kind` is a variant of [`Code`]. `work` must not panic, and must not call this function.
pub fn run<R>(kind: fn(Arc<str>) -> Code, entity: &EntityKey, work: impl FnOnce() -> R) -> R {
    let code = kind(entity.entity_type.clone());
    SLOT.with(|slot| {
        let Some(slot) = slot.get().or_else(|| new_slot().map(|new| slot.get_or_init(|| new))) else {
            let _reports_at_end = Call(Way::OnlyThread { code: &code, entity, began: Instant::now() });
            return work();
        };
        let has_blocked = has_blocked(&code);
        *slot.lock() = Some(Running { code, entity: entity.clone(), ticks: 0, is_in_place: !has_blocked });
        let result = if has_blocked { hand_off(work) } else { work() };
        *slot.lock() = None;
        result
    })
}

/// Counts a tick of a runtime's watchdog, and adds the calls that have become slow. Returns `true` if a call blocks.
pub(super) fn tick(runtime: runtime::Id, slow: &mut Vec<(Code, EntityKey)>) -> bool {
    let mut is_blocked = false;
    let mut slots = SLOTS.lock();
    slots.retain(|(_, slot)| slot.strong_count() > 0);
    for slot in slots.iter().filter(|(id, _)| *id == runtime).filter_map(|(_, slot)| slot.upgrade()) {
        let mut slot = slot.lock();
        let Some(call) = slot.as_mut() else { continue };
        call.ticks = call.ticks.saturating_add(1);
        is_blocked |= call.ticks >= BLOCKING_TICKS;
        if call.ticks >= BLOCKING_TICKS {
            note_blocking(&call.code, call.hand_offs());
        }
        if call.ticks == 1 + SLOW_TICKS {
            slow.push((call.code.clone(), call.entity.clone()));
        }
    }
    is_blocked
}

/// A slot for this thread, if a watchdog looks at it.
fn new_slot() -> Option<Arc<Slot>> {
    let runtime = runtime_of_worker()?;
    let slot = Arc::new(Slot::default());
    SLOTS.lock().push((runtime.id(), Arc::downgrade(&slot)));
    Some(slot)
}

/// Hands off at least so many of the next calls.
fn note_blocking(code: &Code, calls: u32) {
    let mut blocking = BLOCKING.lock();
    match blocking.iter_mut().find(|(known, _)| known == code) {
        Some((_, left)) => *left = calls.max(*left),
        None => blocking.push((code.clone(), calls)),
    }
    ANY_BLOCKING.store(true, Ordering::Relaxed);
}

/// Counts a call. Returns `true` if it must be handed off.
fn has_blocked(code: &Code) -> bool {
    if !ANY_BLOCKING.load(Ordering::Relaxed) {
        return false;
    }
    let mut blocking = BLOCKING.lock();
    let Some((_, calls)) = blocking.iter_mut().find(|(known, _)| known == code) else { return false };
    *calls -= 1;
    blocking.retain(|(_, calls)| *calls > 0);
    ANY_BLOCKING.store(!blocking.is_empty(), Ordering::Relaxed);
    true
}
