//! Admission in front of a model of a cluster, which serves one request in each millisecond.

use super::{
    lanes::{Lanes, RESERVE, Verdict, WAITING_MAX},
    *,
};
use futures::FutureExt as _;
use std::{
    collections::{BTreeMap, VecDeque},
    time::Duration,
};
use tokio::{
    sync::oneshot::{Receiver, error::TryRecvError},
    time::Instant,
};

const ORDERS: Work<'static> = Work { verb: "POST", name: "/v1/orders", group: Some(GroupId(0)) };
const TASKS: Work<'static> = Work { verb: "POST", name: "/v1/tasks", group: Some(GroupId(0)) };
const TICK: Duration = Duration::from_millis(1);
const SECOND: Duration = Duration::from_secs(1);

struct Model {
    lanes: Lanes,
    now: Instant,
    round_trip: Duration,
    gateway: Duration,
    requests: Vec<Request>,
    waiting: Vec<(usize, Receiver<Ticket>)>,
    /// The admitted requests that wait for their turn, each with the time of its admission.
    queued: VecDeque<(usize, Ticket, Instant)>,
    /// The served requests, by their ends, each with its delay.
    ending: BTreeMap<(Instant, usize), (Ticket, Duration)>,
}

struct Request {
    work: Work<'static>,
    arrived: Instant,
    took: Duration,
    is_served: bool,
}

impl Model {
    fn new(round_trip: Duration, gateway: Duration) -> Self {
        let mut lanes = Lanes::default();
        lanes.target.measure(round_trip, Duration::ZERO);
        let (requests, waiting, queued, ending) = Default::default();
        Self { lanes, now: Instant::now(), round_trip, gateway, requests, waiting, queued, ending }
    }

    fn near() -> Self {
        Self::new(Duration::ZERO, Duration::ZERO)
    }

    /// Each kind of work arrives at its rate per second. Returns when all requests have ended.
    fn run(&mut self, rates: &[(Work<'static>, usize)], ticks: usize) -> Vec<Request> {
        for tick in 0..ticks {
            for (work, rate) in rates {
                (rate * tick / 1000..rate * (tick + 1) / 1000).for_each(|_| self.arrive(*work));
            }
            self.tick();
        }
        while self.waiting.len() + self.queued.len() + self.ending.len() > 0 {
            self.tick();
        }
        std::mem::take(&mut self.requests)
    }

    fn arrive(&mut self, work: Work<'static>) {
        let number = self.requests.len();
        self.requests.push(Request { work, arrived: self.now, took: Duration::ZERO, is_served: false });
        if self.lanes.refuse_early(work.verb, work.name, self.now) {
            return;
        }
        match self.lanes.enter(work, self.now) {
            Verdict::Admitted(ticket) => self.queued.push_back((number, ticket, self.now)),
            Verdict::Waiting { admitted, .. } => self.waiting.push((number, admitted)),
            Verdict::Refused => {}
        }
    }

    fn tick(&mut self) {
        self.now += TICK;
        let now = self.now;
        if let Some((number, ticket, began)) = self.queued.pop_front() {
            let committed = now + self.round_trip * 3;
            self.ending.insert((committed + ticket.shorten(self.gateway), number), (ticket, committed - began));
        }
        while let Some(first) = self.ending.first_entry().filter(|first| first.key().0 <= now) {
            let ((_, number), (ticket, delay)) = first.remove_entry();
            self.lanes.observe(ticket, delay, now);
            self.lanes.leave(ticket, now);
            self.requests[number].took = now - self.requests[number].arrived;
            self.requests[number].is_served = true;
        }
        self.waiting.retain_mut(|(number, admitted)| {
            let verdict = admitted.try_recv();
            self.requests[*number].took = now - self.requests[*number].arrived;
            self.queued.extend(verdict.as_ref().ok().map(|ticket| (*number, *ticket, now)));
            matches!(verdict, Err(TryRecvError::Empty))
        });
    }
}

fn served(requests: &[Request], work: Work<'_>) -> usize {
    requests.iter().filter(|request| request.is_served && request.work.name == work.name).count()
}

#[test]
fn rush_is_served_at_the_capacity_and_the_rest_is_refused_at_once() {
    for rate in [1300, 2000, 5000] {
        let mut model = Model::near();
        let requests = model.run(&[(ORDERS, rate)], 10_000);
        assert!(served(&requests, ORDERS) >= 9900, "{rate}: {}", served(&requests, ORDERS));
        assert!(requests.iter().all(|request| request.took < SECOND), "{rate}");
        let second_half = &requests[requests.len() / 2..];
        assert!(second_half.iter().all(|request| request.took < SECOND / 4), "{rate}");
        assert!(model.lanes.warnings(model.now)[0].ends_with("in time: POST /v1/orders."));
        assert_eq!(served(&model.run(&[(ORDERS, 800)], 2000), ORDERS), 1600, "after the overload");
        assert!(model.lanes.warnings(model.now + 60 * SECOND).is_empty());
    }
}

#[test]
fn burst_is_served_whole() {
    assert_eq!(served(&Model::near().run(&[(ORDERS, 15_000)], 100), ORDERS), 1500);
}

#[test]
fn distance_and_a_slow_gateway_are_no_overload() {
    // A request waits at the owner for at most half of its timeout.
    for (round_trip, gateway) in [(200 * TICK, Duration::ZERO), (Duration::ZERO, 1250 * TICK)] {
        let requests = Model::new(round_trip, gateway).run(&[(ORDERS, 700)], 8000);
        assert_eq!(served(&requests, ORDERS), 5600, "{round_trip:?}");
    }
}

#[test]
fn flood_of_one_kind_does_not_stop_another() {
    let requests = Model::near().run(&[(TASKS, 5000), (ORDERS, 300)], 5000);
    assert_eq!(served(&requests, ORDERS), 1500);
    assert!(served(&requests, TASKS) >= 3400, "{}", served(&requests, TASKS));
}

#[test]
fn flood_of_one_shard_does_not_stop_the_same_work_at_another() {
    let elsewhere = Work { group: Some(GroupId(1)), ..TASKS };
    let requests = Model::near().run(&[(TASKS, 3000), (elsewhere, 50)], 5000);
    let at_other_shard = requests.iter().filter(|request| request.work.group == elsewhere.group);
    assert_eq!(at_other_shard.filter(|request| request.is_served).count(), 250);
}

#[test]
fn shard_that_ends_no_step_lets_requests_wait_up_to_the_bound() {
    let mut lanes = Lanes::default();
    let began = Instant::now();
    let verdicts: Vec<_> = (0..RESERVE + 100).map(|_| lanes.enter(ORDERS, began)).collect();
    let waiting = verdicts.iter().filter(|verdict| matches!(verdict, Verdict::Waiting { .. })).count();
    let further: Vec<_> = (waiting..WAITING_MAX).map(|_| lanes.enter(ORDERS, began + 2 * SECOND)).collect();
    assert!(further.iter().all(|verdict| matches!(verdict, Verdict::Waiting { .. })));
    assert!(matches!(lanes.enter(ORDERS, began + 2 * SECOND), Verdict::Refused));
}

#[test]
fn request_whose_caller_has_left_takes_no_place() {
    let door = Door::default();
    let mut passes = Vec::new();
    let left_early = loop {
        match door.enter(ORDERS) {
            Entry::Admitted(pass) => passes.push(pass),
            other => break other,
        }
    };
    let (left_late, Entry::Waiting(mut stayed)) = (door.enter(ORDERS), door.enter(ORDERS)) else { panic!("it waits") };
    drop(left_early);
    passes.pop();
    assert!(stayed.admitted().now_or_never().is_none());
    drop(left_late);
    assert!(stayed.admitted().now_or_never().flatten().is_some());
}

#[tokio::test]
async fn only_the_first_step_of_a_request_needs_admission() {
    let door = Door::default();
    assert!(current(&door, None).is_none());
    as_one_request(Some(("POST", Box::new("/v1/tasks"))), async {
        let Some(Current::New(Entry::Admitted(pass))) = current(&door, None) else { panic!("it is admitted") };
        assert!(keep_for_request(pass).is_none());
        assert!(matches!(current(&door, None), Some(Current::Begun(Some(_)))));
        begin_long_wait();
        assert!(matches!(current(&door, None), Some(Current::Begun(None))));
    })
    .await;
}
