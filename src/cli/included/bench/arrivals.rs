//! The open loop of `--arrivals`: each request is sent when it is due, however many others wait for their answers.
//!
//! A request takes the connection that was used last, so the number of connections follows the number of requests in
//! progress. A request that cannot be sent in time is dropped, and never delays a later one.

use super::{
    sender::{Load, Sample, Sender},
    stats::Stats,
    worker::Window,
};
use crate::cli::{Failure, args};
use std::{fmt, time::Duration};
use tokio::{
    task::{JoinError, JoinSet},
    time::Instant,
};

const RATE_MAX: u32 = 1_000_000;
const STEP_MAX: Duration = Duration::from_secs(24 * 3600);
/// A request is dropped if this process gets to it later than this.
const LATENESS_MAX: Duration = Duration::from_millis(250);
/// Answers are read after so many overdue requests. Otherwise each of these would open a new connection.
const OVERDUE_BATCH: usize = 16;
/// A node that took no connection gets no requests for this long, as behind a load balancer.
const DOWN_PAUSE: Duration = Duration::from_secs(1);
/// A connection that was idle for longer is not used again, because the node may have closed it.
const IDLE_MAX: Duration = Duration::from_secs(10);

/// A period with a constant rate of requests.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(in crate::cli) struct Step {
    per_second: u32,
    pub(super) duration: Duration,
}

struct OpenLoop<'a> {
    load: &'a Load<'a>,
    window: Window,
    pools: Vec<Pool>,
    next_node: usize,
    senders_created: u32,
    running: JoinSet<(Sender, Sample)>,
    stats: Stats,
}

/// The senders of one node.
struct Pool {
    /// Each has the end of its last request. The newest is last.
    idle: Vec<(Sender, Instant)>,
    /// The number of further senders that the node may get.
    spare: usize,
    down_until: Instant,
}

/// Sends the requests of all steps, and waits for their answers.
pub(super) async fn run(load: &Load<'_>, window: Window) -> Result<Stats, Failure> {
    let mut open_loop = OpenLoop::new(load, window);
    for (number, offset) in due_offsets(&load.args.arrivals).enumerate() {
        let due = window.start + offset;
        if due > Instant::now() {
            tokio::time::sleep_until(due).await;
        } else if number.is_multiple_of(OVERDUE_BATCH) {
            tokio::task::yield_now().await;
        }
        while let Some(done) = open_loop.running.try_join_next() {
            open_loop.finish(done)?;
        }
        open_loop.begin(due);
    }
    while let Some(done) = open_loop.running.join_next().await {
        open_loop.finish(done)?;
    }
    Ok(open_loop.stats)
}

impl Step {
    /// Parses `RATE:DURATION`.
    pub fn parse(text: &str) -> Result<Self, String> {
        let (rate, duration) = text.split_once(':').ok_or("expected RATE:DURATION, such as 500:10s")?;
        let Ok(per_second @ 1..=RATE_MAX) = rate.parse::<u32>() else {
            return Err(format!("the rate must be a whole number from 1 to {RATE_MAX}"));
        };
        let duration = args::duration(duration)?;
        if duration.is_zero() || duration > STEP_MAX {
            return Err("the duration must be more than 0s, and at most 24h".into());
        }
        Ok(Self { per_second, duration })
    }
}

impl fmt::Display for Step {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(formatter, "{}:{}s", self.per_second, self.duration.as_secs_f64())
    }
}

impl<'a> OpenLoop<'a> {
    fn new(load: &'a Load<'a>, window: Window) -> Self {
        let spare = (load.args.concurrency as usize).div_ceil(load.nodes.len());
        let pools = load.nodes.iter().map(|_| Pool { idle: Vec::new(), spare, down_until: window.start }).collect();
        Self { load, window, pools, next_node: 0, senders_created: 0, running: JoinSet::new(), stats: Stats::new() }
    }

    fn begin(&mut self, due: Instant) {
        let now = Instant::now();
        let node = self.choose_node(now);
        if now - due > LATENESS_MAX {
            self.drop_request(due, node, "not sent: the load generator was late");
        } else if let Some(mut sender) = self.take_sender(node, now) {
            self.running.spawn(async move {
                let sample = sender.send(due).await;
                (sender, sample)
            });
        } else {
            self.drop_request(due, node, "not sent: all connections of --concurrency were busy");
        }
    }

    fn finish(&mut self, done: Result<(Sender, Sample), JoinError>) -> Result<(), Failure> {
        let (sender, sample) = done.map_err(|error| Failure::operation(format!("a request failed: {error}")))?;
        let pool = &mut self.pools[sample.node];
        pool.idle.push((sender, sample.ended));
        if sample.outcome.as_ref().is_err_and(|code| code.starts_with("connect: ")) {
            pool.down_until = sample.ended + DOWN_PAUSE;
        }
        self.stats.record(sample.outcome, sample.ended - sample.due, sample.ended <= self.window.end);
        Ok(())
    }

    /// The nodes take turns. One that is down is left out, unless all are.
    fn choose_node(&mut self, now: Instant) -> usize {
        let count = self.pools.len();
        let mut turns = (self.next_node..self.next_node + count).map(|turn| turn % count);
        let node = turns.find(|node| self.pools[*node].down_until <= now).unwrap_or(self.next_node);
        self.next_node = (node + 1) % count;
        node
    }

    fn take_sender(&mut self, node: usize, now: Instant) -> Option<Sender> {
        let pool = &mut self.pools[node];
        if let Some((mut sender, idle_since)) = pool.idle.pop() {
            if now - idle_since > IDLE_MAX {
                sender.disconnect();
            }
            return Some(sender);
        }
        pool.spare = pool.spare.checked_sub(1)?;
        self.senders_created += 1;
        Some(Sender::new(self.load, node, self.senders_created))
    }

    fn drop_request(&mut self, due: Instant, node: usize, reason: &str) {
        let now = Instant::now();
        let sample = Sample { due, sent: now, ended: now, node, status: None, outcome: Err(reason.to_owned()) };
        self.load.live.count(false);
        if let Some(trace) = &self.load.trace {
            trace.request(&sample);
        }
        self.stats.record(sample.outcome, Duration::ZERO, false);
    }
}

/// The due times of all requests, counted from the start of the first step.
fn due_offsets(steps: &[Step]) -> impl Iterator<Item = Duration> {
    let mut end = Duration::ZERO;
    steps.iter().copied().flat_map(move |step| {
        let begin = end;
        end += step.duration;
        let offsets = (0..).map(move |number| Duration::from_secs(number) / step.per_second);
        offsets.take_while(move |offset| *offset < step.duration).map(move |offset| begin + offset)
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_step_begins_at_the_end_of_the_previous_one() {
        let steps = ["2:1s", "4:500ms"].map(|text| Step::parse(text).expect("a step"));
        let offsets: Vec<u128> = due_offsets(&steps).map(|offset| offset.as_millis()).collect();
        assert_eq!(offsets, [0, 500, 1000, 1250]);
    }

    #[test]
    fn step_needs_a_rate_and_a_duration_within_bounds() {
        for text in ["5", "0:1s", "1000001:1s", "x:1s", "5:", "5:0s", "5:25h"] {
            assert!(Step::parse(text).is_err(), "{text}");
        }
    }
}
