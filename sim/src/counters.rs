//! Counts rare events. A batch of worlds fails if a declared counter stays at 0, because its checks then prove nothing
//! about that path.

use parking_lot::Mutex;
use std::{collections::BTreeMap, fmt, ops::AddAssign};

/// The first word of a counter's line in a world's output.
const PREFIX: &str = "counter: ";

/// The counters of this process, which has one world.
static WORLD: Mutex<Counters> = Mutex::new(Counters(BTreeMap::new()));

#[derive(Debug, Default, Clone, PartialEq, Eq)]
pub struct Counters(BTreeMap<String, u64>);

/// Makes a counter exist. Declare it in every world, also in those that cannot reach it.
pub fn declare(name: &str) {
    WORLD.lock().0.entry(name.to_owned()).or_default();
}

pub fn count(name: &str) {
    *WORLD.lock().0.entry(name.to_owned()).or_default() += 1;
}

impl Counters {
    pub fn of_this_world() -> Self {
        WORLD.lock().clone()
    }

    /// Finds the lines of [`Display`](fmt::Display) in a text.
    pub fn read(text: &str) -> Self {
        let counter = |line: &str| {
            let (count, name) = line.strip_prefix(PREFIX)?.trim_start().split_once(' ')?;
            Some((name.to_owned(), count.parse().ok()?))
        };
        Self(text.lines().filter_map(counter).collect())
    }

    /// A text without the lines of counters.
    pub fn remove_from(text: &str) -> String {
        text.split_inclusive('\n').filter(|line| !line.starts_with(PREFIX)).collect()
    }

    pub fn at_zero(&self) -> Vec<&str> {
        self.0.iter().filter(|(_, count)| **count == 0).map(|(name, _)| name.as_str()).collect()
    }
}

impl fmt::Display for Counters {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.0.iter().try_for_each(|(name, count)| writeln!(f, "{PREFIX}{count:>9} {name}"))
    }
}

impl AddAssign for Counters {
    fn add_assign(&mut self, other: Self) {
        for (name, count) in other.0 {
            *self.0.entry(name).or_default() += count;
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn counter_is_at_zero_only_if_no_world_has_reached_it() {
        let world = |a, b| Counters([("point a".to_owned(), a), ("point b".to_owned(), b)].into());
        let output = format!("seed 1: fine\n{}trace: 7 lines\n", world(2, 0));
        assert_eq!(Counters::remove_from(&output), "seed 1: fine\ntrace: 7 lines\n");
        let mut sum = Counters::read(&output);
        assert_eq!(sum.at_zero(), ["point b"]);
        sum += world(1, 5);
        assert_eq!((sum.at_zero().len(), &sum), (0, &world(3, 5)));
    }
}
