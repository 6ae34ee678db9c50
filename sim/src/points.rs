//! Observes the product's named points: counts them, pauses Tokio tasks at them, and lets faults wait for them.

use crate::counters;
use parking_lot::Mutex;
use quorate::entity::NodeId;
use quorate_runtime::probe::{self, Observer, Point};
use rand::{RngExt, SeedableRng, rngs::StdRng};
use std::{collections::BTreeMap, ops::RangeInclusive, time::Duration};
use tokio::{sync::broadcast, time::Instant};

/// The share of the points at which a world pauses at all.
const PAUSED_SHARE: f64 = 0.3;
/// A leader reads its log all the time, so few reads pause. The long pauses let followers fall behind.
const READ_PAUSES: (f64, u64) = (0.02, 16_384);
/// A read that pauses for longer counts as a slow disk.
const SLOW_READ: Duration = Duration::from_millis(500);
/// A resharding passes these points only a few times, so all worlds pause there: with this probability, and for so many
/// milliseconds. A late seal lets a parent send tells to sealed ones, or aborts the attempt. A late switch keeps all
/// parents sealed.
const MOVE_PAUSES: [(Point, f64, RangeInclusive<u64>); 2] =
    [(Point::Seals, 0.4, 300..=2_500), (Point::Switches, 0.6, 100..=1_500)];
/// Number of reached points that a listener may lag behind.
const BACKLOG_MAX: usize = 4_096;

pub struct Points {
    reached: broadcast::Sender<(Point, Option<NodeId>)>,
    /// The probability and the longest time of a pause, in milliseconds.
    pauses: Mutex<BTreeMap<Point, (f64, u64)>>,
    random: Mutex<StdRng>,
    /// The latest end of a slow read of a log.
    slow_read_until: Mutex<Option<Instant>>,
}

impl Points {
    /// Begins to observe this process.
    pub fn observe(seed: u64) -> &'static Self {
        let mut random = StdRng::seed_from_u64(seed ^ 0x9017);
        let mut pauses = BTreeMap::new();
        for point in Point::ALL {
            counters::declare(&name(*point));
            if random.random_bool(PAUSED_SHARE) {
                pauses.insert(*point, (random.random_range(0.05..0.5), 1 << random.random_range(1..=12)));
            }
        }
        pauses.insert(Point::ReadsLog, READ_PAUSES);
        let reached = broadcast::Sender::new(BACKLOG_MAX);
        let points = Box::leak(Box::new(Self {
            reached,
            pauses: Mutex::new(pauses),
            random: Mutex::new(random),
            slow_read_until: Mutex::default(),
        }));
        probe::observe(points);
        points
    }

    /// Waits until a node reaches the point, and returns that node if the point knows it.
    pub async fn next(&self, wanted: Point) -> Option<NodeId> {
        self.next_of(&[wanted]).await.1
    }

    /// Like [`Points::next`], for the first of several points.
    pub async fn next_of(&self, wanted: &[Point]) -> (Point, Option<NodeId>) {
        let mut reached = self.reached.subscribe();
        loop {
            // An error means that some points were missed.
            if let Ok((point, node)) = reached.recv().await
                && wanted.contains(&point)
            {
                return (point, node);
            }
        }
    }

    /// True if some node is in a slow read of its log, or was within this time.
    pub fn had_slow_read_within(&self, time: Duration) -> bool {
        self.slow_read_until.lock().is_some_and(|end| Instant::now() < end + time)
    }

    pub fn end_pauses(&self) {
        self.pauses.lock().clear();
    }
}

impl Observer for Points {
    fn reached(&self, point: Point, node: Option<NodeId>) {
        counters::count(&name(point));
        if point != Point::ReadsLog {
            tracing::debug!(?point, node = node.map(|node| node.0));
            // An error means that nobody listens.
            let _ = self.reached.send((point, node));
        }
    }

    fn pause_at(&self, point: Point) -> Option<Duration> {
        let (pauses, mut random) = (self.pauses.lock(), self.random.lock());
        if let Some((_, probability, ms)) = MOVE_PAUSES.into_iter().find(|(of_move, ..)| *of_move == point) {
            let is_paused = !pauses.is_empty() && random.random_bool(probability);
            return is_paused.then(|| Duration::from_millis(random.random_range(ms)));
        }
        let (probability, longest_ms) = *pauses.get(&point)?;
        // Each order of magnitude is equally likely.
        let longest_ms = longest_ms >> random.random_range(0..longest_ms.ilog2());
        let pause = random.random_bool(probability).then(|| Duration::from_millis(random.random_range(1..=longest_ms)));
        if point == Point::ReadsLog
            && let Some(pause) = pause
            && pause > SLOW_READ
        {
            let mut until = self.slow_read_until.lock();
            *until = (*until).max(Some(Instant::now() + pause));
        }
        // A long pause can outlast the faults, and would look like a stall of the product.
        pause.inspect(|pause| tracing::debug!(?point, ?pause, "a task pauses"))
    }
}

fn name(point: Point) -> String {
    format!("point {point:?}")
}
