use super::*;
use crate::admission::{add_change, as_one_request, begin_long_wait};
use futures::FutureExt;
use std::task::Poll;

const MIB: usize = 1 << 20;

fn holding(budget: &Arc<Budget>, bytes: usize) -> Account {
    let account = budget.account(false);
    assert!(account.try_hold(bytes));
    account
}

fn used(budget: &Budget) -> usize {
    budget.used_bytes.load(Ordering::Acquire)
}

#[test]
fn large_request_waits_for_room_and_small_ones_pass_it() {
    let budget = Budget::new(16 * MIB);
    let first = holding(&budget, 8 * MIB);
    let large = budget.account(false);
    let mut reserved = Box::pin(large.reserve(1000 * MIB));
    assert!(reserved.as_mut().now_or_never().is_none());
    assert!(budget.account(false).reserve(MIB).now_or_never().is_some());
    drop(first);
    assert!(reserved.now_or_never().is_some());
    assert_eq!(used(&budget), 8 * MIB);
    drop(large);
    assert_eq!(used(&budget), 0);
}

#[tokio::test]
async fn read_without_room_is_refused_unless_it_is_small_or_has_changed_something() {
    let budget = Budget::new(16 * MIB);
    let _others = holding(&budget, 14 * MIB);
    let read = async |bytes, has_changed: bool| {
        let account = budget.account(true);
        let step = async {
            if has_changed {
                add_change();
            }
            count_read(bytes).is_ok()
        };
        let is_read = account.clone().during(as_one_request(None, step)).await;
        (is_read, account.try_hold_response(100))
    };
    assert_eq!(read(1000, false).await, (true, true));
    assert_eq!(read(MIB, false).await, (false, false));
    assert_eq!(read(MIB, true).await, (true, true));
}

#[tokio::test]
async fn read_with_a_reservation_is_never_refused_and_releases_it_for_a_long_wait() {
    let budget = Budget::new(16 * MIB);
    let account = budget.account(true);
    account.reserve_for_any_read().await;
    let _others = holding(&budget, 6 * MIB);
    let steps = async {
        assert!((0..100).all(|_| count_read(MIB).is_ok()));
        begin_long_wait();
    };
    account.clone().during(steps).await;
    assert_eq!(used(&budget), 7 * MIB);
}

#[test]
fn responses_to_writes_may_fill_the_budget_twice() {
    let budget = Budget::new(16 * MIB);
    let writes: Vec<_> = (0..40).map(|_| budget.account(false)).collect();
    assert_eq!(writes.iter().filter(|write| write.try_hold_response(MIB)).count(), 32);
    assert!(!budget.account(true).try_hold_response(MIB));
    assert!(budget.account(true).try_hold_response(1000));
}

#[test]
fn stream_holds_its_latest_page_until_it_waits() {
    let budget = Budget::new(64 * MIB);
    let stream = budget.account(true);
    assert!(stream.try_begin_stream());
    for (page_bytes, held_bytes) in [(2 * MIB, 6 * MIB), (0, 6 * MIB), (MIB, 3 * MIB)] {
        assert!(matches!(stream.during_part(|| Poll::Ready(count_read(page_bytes))), Poll::Ready(Ok(()))));
        assert_eq!(used(&budget), held_bytes);
    }
    assert!(stream.during_part(|| Poll::<()>::Pending).is_pending());
    assert_eq!(used(&budget), 0);
}
