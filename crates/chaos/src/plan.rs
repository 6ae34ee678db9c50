//! The options of a run, from the command line, a plan file (TOML) and defaults.

use super::{
    commands::{KILL_WORKER, WorkerKill},
    fault::{Fault, Ground, Kind, Wish},
    schedule::{self, Event},
};
use rand::{SeedableRng as _, rngs::StdRng};
use serde::{
    Deserialize, Serialize,
    de::{DeserializeOwned, value::StringDeserializer},
};
use std::{path::Path, time::Duration};

const NODES: std::ops::RangeInclusive<u16> = 3..=9;
const CLIENTS_MAX: usize = 1000;
const DURATION: std::ops::RangeInclusive<Duration> = Duration::from_secs(5)..=Duration::from_secs(24 * 3600);
/// Number of shards in a started cluster, unless its plan has another. More than usual, so that each node owns several.
pub(crate) const SHARDS: u16 = 16;

/// Options from one source: the command line or a plan file. Missing options come from the other source or the
/// defaults.
#[derive(Debug, Clone, Default, PartialEq, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub struct Wanted {
    pub nodes: Option<u16>,
    #[serde(with = "humantime_serde::option")]
    pub duration: Option<Duration>,
    pub clients: Option<usize>,
    pub seed: Option<u64>,
    /// Kinds of faults. The seed creates their schedule.
    pub faults: Option<Vec<Kind>>,
    /// Time limit for recovery after each healed fault, and for the cluster to become idle at the end.
    #[serde(with = "humantime_serde::option")]
    pub recover_within: Option<Duration>,
    /// An explicit schedule, instead of `faults`.
    pub fault: Vec<WantedEvent>,
}

/// A fault of the nodes in a plan file: its time, duration, kind and parameters.
#[derive(Debug, Clone, PartialEq, Deserialize)]
#[serde(from = "FaultTable<Kind>")]
pub struct WantedEvent {
    pub at: Duration,
    pub lasts: Duration,
    pub kind: Kind,
    wish: Wish,
}

/// A table `[[fault]]`. Its `kind` is a `K`.
#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
pub(crate) struct FaultTable<K> {
    #[serde(with = "humantime_serde")]
    at: Duration,
    #[serde(with = "humantime_serde")]
    lasts: Duration,
    kind: K,
    // Not a flattened `Wish`, because serde would then accept unknown keys.
    node: Option<u16>,
    peer: Option<u16>,
    shard: Option<u16>,
    probability: Option<f64>,
    #[serde(default, with = "humantime_serde::option")]
    delay: Option<Duration>,
    offset: Option<String>,
    times: Option<u16>,
}

/// A table `[[fault]]` of any kind.
#[derive(Deserialize)]
#[serde(try_from = "FaultTable<Target>")]
pub(crate) enum AnyEvent {
    Nodes(WantedEvent),
    Worker(WorkerKill),
}

/// The `kind` in a table `[[fault]]`.
pub(crate) enum Target {
    Nodes(Kind),
    Worker,
}

impl<K> FaultTable<K> {
    fn wish(&self) -> Wish {
        Wish {
            node: self.node,
            peer: self.peer,
            shard: self.shard,
            probability: self.probability,
            delay: self.delay,
            offset: self.offset.clone(),
            times: self.times,
        }
    }

    fn event(&self, kind: Kind) -> WantedEvent {
        WantedEvent { at: self.at, lasts: self.lasts, kind, wish: self.wish() }
    }
}

impl From<FaultTable<Kind>> for WantedEvent {
    fn from(table: FaultTable<Kind>) -> Self {
        table.event(table.kind)
    }
}

impl TryFrom<FaultTable<Target>> for AnyEvent {
    type Error = String;

    fn try_from(table: FaultTable<Target>) -> Result<Self, String> {
        match table.kind {
            Target::Nodes(kind) => Ok(Self::Nodes(table.event(kind))),
            Target::Worker if table.wish() == Wish::default() => {
                Ok(Self::Worker(WorkerKill { at: table.at, lasts: table.lasts }))
            }
            Target::Worker => Err(format!("{KILL_WORKER} takes only `at` and `lasts`")),
        }
    }
}

impl<'de> Deserialize<'de> for Target {
    fn deserialize<D: serde::Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        let name = String::deserialize(deserializer)?;
        if name == KILL_WORKER {
            return Ok(Self::Worker);
        }
        Kind::deserialize(StringDeserializer::new(name)).map(Self::Nodes)
    }
}

/// A complete plan.
#[derive(Debug, Clone, PartialEq, Serialize)]
pub struct Plan {
    pub nodes: u16,
    pub shards: u16,
    #[serde(with = "humantime_serde")]
    pub duration: Duration,
    pub clients: usize,
    pub seed: u64,
    #[serde(with = "humantime_serde")]
    pub recover_within: Duration,
    pub events: Vec<Event>,
}

impl Wanted {
    /// Reads a plan file.
    ///
    /// # Errors
    /// One line that names the file, the position and the fix.
    pub fn read(path: &Path) -> Result<Self, String> {
        read_toml(path)
    }

    /// Fills missing options from `other`.
    #[must_use]
    pub fn or(self, other: Self) -> Self {
        Self {
            nodes: self.nodes.or(other.nodes),
            duration: self.duration.or(other.duration),
            clients: self.clients.or(other.clients),
            seed: self.seed.or(other.seed),
            faults: self.faults.or(other.faults),
            recover_within: self.recover_within.or(other.recover_within),
            fault: if self.fault.is_empty() { other.fault } else { self.fault },
        }
    }

    /// Completes the plan. `seed` is used if the options name none.
    ///
    /// # Errors
    /// One line that names the invalid option and the fix.
    pub fn decide(self, seed: u64) -> Result<Plan, String> {
        self.decide_with(seed, SHARDS, SHARDS)
    }

    /// Like [`Self::decide`], for a cluster that begins with `shards` shards. Faults aim at the `last_shards` that it
    /// grows to.
    pub(crate) fn decide_with(self, seed: u64, shards: u16, last_shards: u16) -> Result<Plan, String> {
        let nodes = within("nodes", self.nodes.unwrap_or(3), &NODES)?;
        let duration = within("duration", self.duration.unwrap_or(Duration::from_secs(60)), &DURATION)?;
        let clients = within("clients", self.clients.unwrap_or(16), &(1..=CLIENTS_MAX))?;
        let seed = self.seed.unwrap_or(seed);
        let ground = Ground { nodes, shards: last_shards };
        let events = match (self.faults, self.fault.is_empty()) {
            (Some(_), false) => {
                return Err("`faults` and a schedule of `[[fault]]` are both given; leave one of them out".into());
            }
            (None, false) => written_out(&self.fault, ground, duration, seed)?,
            (kinds, true) => {
                let kinds = kinds.unwrap_or_else(|| vec![Kind::Kill, Kind::Pause, Kind::Partition]);
                schedule::draw(&kinds, ground, duration, seed)?
            }
        };
        let recover_within = self.recover_within.unwrap_or(Duration::from_secs(60));
        Ok(Plan { nodes, shards, duration, clients, seed, recover_within, events })
    }
}

/// Reads a plan file. An error is one line that names the file, the position and the fix.
pub(crate) fn read_toml<T: DeserializeOwned>(path: &Path) -> Result<T, String> {
    let shown = path.display();
    let text = quorate_net::files::text::read(path).map_err(|error| format!("--plan {shown}: {error}"))?;
    toml::from_str(&text).map_err(|error| {
        let line = error.span().map_or(1, |span| text[..span.start.min(text.len())].matches('\n').count() + 1);
        format!("--plan {shown}, line {line}: {}", error.message().replace('\n', " "))
    })
}

/// The schedule of a plan file. The seed decides its missing parameters.
fn written_out(wanted: &[WantedEvent], ground: Ground, duration: Duration, seed: u64) -> Result<Vec<Event>, String> {
    let mut dice = StdRng::seed_from_u64(seed);
    let mut events = Vec::new();
    for (number, wanted) in wanted.iter().enumerate() {
        let here = |error: String| format!("fault {} ({}): {error}", number + 1, wanted.kind);
        let fault = Fault::draw(wanted.kind, &wanted.wish, ground, &mut dice).map_err(here)?;
        let event = Event { at: wanted.at, lasts: wanted.lasts, fault };
        if event.ends() > duration {
            return Err(here(format!("it ends at {:?}, after the run, which takes {duration:?}", event.ends())));
        }
        events.push(event);
    }
    events.sort_by_key(|event| event.at);
    schedule::spares_a_majority(&events, ground)?;
    Ok(events)
}

fn within<T: PartialOrd + std::fmt::Debug>(
    name: &str,
    value: T,
    range: &std::ops::RangeInclusive<T>,
) -> Result<T, String> {
    if range.contains(&value) {
        return Ok(value);
    }
    Err(format!("`{name}` = {value:?}: between {:?} and {:?}", range.start(), range.end()))
}

impl Plan {
    pub fn ground(&self) -> Ground {
        Ground { nodes: self.nodes, shards: self.shards }
    }

    /// Describes the plan for people, before the run starts.
    pub fn render(&self) -> String {
        self.render_with_load(&format!("{} clients", self.clients))
    }

    pub(crate) fn render_with_load(&self, load: &str) -> String {
        let mut text = format!(
            "seed {}: {} nodes, {} copies of each of {} shards, {load}, {:?}\n",
            self.seed,
            self.nodes,
            self.ground().replication_factor(),
            self.shards,
            self.duration
        );
        for event in &self.events {
            let (at, lasts) = (event.at.as_secs_f64(), event.lasts.as_secs_f64());
            text.push_str(&format!("  {at:>7.1} s  for {lasts:>5.1} s  {}\n", event.fault));
        }
        text
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn read(text: &str) -> Result<Plan, String> {
        let wanted: Wanted = toml::from_str(text).map_err(|error| error.message().to_owned())?;
        wanted.decide(1)
    }

    #[test]
    fn plan_in_utf16_is_read() {
        let file = tempfile::NamedTempFile::new().expect("a file");
        let bytes: Vec<u8> = "\u{feff}nodes = 5\r\n".encode_utf16().flat_map(u16::to_le_bytes).collect();
        std::fs::write(&file, bytes).expect("writing");
        assert_eq!(read_toml::<Wanted>(file.path()).expect("a plan").nodes, Some(5));
    }

    #[test]
    fn the_command_line_beats_the_file_which_beats_the_defaults() {
        let file: Wanted = toml::from_str("nodes = 5\nduration = \"30s\"\nfaults = [\"kill\"]").expect("a plan");
        let flags = Wanted { duration: Some(Duration::from_secs(20)), ..Wanted::default() };
        let plan = flags.or(file).decide(9).expect("a plan");
        assert_eq!((plan.nodes, plan.duration, plan.seed), (5, Duration::from_secs(20), 9));
        assert!(plan.events.iter().all(|event| event.fault.kind() == Kind::Kill) && !plan.events.is_empty());
        let plain = Wanted::default().decide(9).expect("a plan");
        assert_eq!((plain.nodes, plain.clients, plain.duration), (3, 16, Duration::from_secs(60)));
    }

    #[test]
    fn a_schedule_of_ones_own_is_taken_as_it_is_and_filled_up_by_the_seed() {
        let text = "
            seed = 4
            duration = \"20s\"
            [[fault]]
            at = \"9s\"
            lasts = \"3s\"
            kind = \"kill-all\"
            [[fault]]
            at = \"2s\"
            lasts = \"3s\"
            kind = \"pause\"
        ";
        let plan = read(text).expect("a plan");
        assert_eq!(plan, read(text).expect("the same again"));
        let kinds: Vec<Kind> = plan.events.iter().map(|event| event.fault.kind()).collect();
        assert_eq!(kinds, [Kind::Pause, Kind::KillAll]);
        assert!(plan.render().contains("kill-all"));
    }

    #[test]
    fn what_cannot_be_is_said_with_its_place() {
        let event = |more: &str| format!("duration = \"10s\"\n[[fault]]\nat = \"1s\"\nlasts = \"2s\"\n{more}");
        let cases = [
            ("nodes = 2".to_owned(), "`nodes` = 2"),
            ("clients = 0".to_owned(), "`clients`"),
            ("duration = \"1s\"".to_owned(), "`duration`"),
            ("noodles = 3".to_owned(), "noodles"),
            ("faults = [\"murder\"]".to_owned(), "`murder` is not a fault"),
            (format!("faults = [\"kill\"]\n{}", event("kind = \"kill\"")), "both given"),
            (event("kind = \"kill\"\nshard = 1"), "fault 1 (kill): kill has no `shard`"),
            (event("kind = \"kill\"\nnod = 1"), "nod"),
            (event("kind = \"kill\"").replace("\"2s\"", "\"20s\""), "after the run"),
        ];
        for (text, expected) in cases {
            let error = read(&text).expect_err(&text);
            assert!(error.contains(expected), "{text}: {error}");
        }
    }
}
