//! The timing options of gossip.

use super::wire;
use crate::Invalid;
use serde::{Deserialize, Serialize};
use std::{
    num::{NonZeroU8, NonZeroUsize},
    time::Duration,
};

/// Number of times that each member passes on a piece of news, at most.
const TRANSMISSIONS_MAX: u8 = 10;
/// Number of members that are asked for an indirect probe, and that receive news at a time.
const FANOUT: usize = 3;

/// With the defaults, 50 nodes stay together at 10 % packet loss and through stalls of 4 s without a false alarm, and
/// agree on a dead node in about 8 s. Failover does not wait for that, because Raft handles it.
#[derive(Debug, Clone, PartialEq, Eq, Deserialize, Serialize)]
#[serde(default, deny_unknown_fields)]
pub struct Options {
    /// The interval at which this node probes one other member, to find out whether it is alive.
    #[serde(with = "humantime_serde")]
    pub probe_period: Duration,
    /// The time for which this node waits for the response to a probe. It then asks other members to probe. It must be
    /// at most half of `probe_period`.
    #[serde(with = "humantime_serde")]
    pub probe_timeout: Duration,
    /// A member that fails a probe becomes a suspect. It is declared down unless it responds within this time.
    #[serde(with = "humantime_serde")]
    pub suspicion_timeout: Duration,
    /// The interval at which this node passes on changes in the list of members.
    #[serde(with = "humantime_serde")]
    pub gossip_period: Duration,
    /// The interval at which this node exchanges its whole list of members with another member, and asks members that
    /// are down to rejoin.
    #[serde(with = "humantime_serde")]
    pub exchange_period: Duration,
    /// The interval at which this node contacts the seeds and the remembered peers that are not members at present.
    #[serde(with = "humantime_serde")]
    pub announce_period: Duration,
    /// A member that has been down for this long is dropped from the list that gossip keeps.
    #[serde(with = "humantime_serde")]
    pub forget_after: Duration,
}

impl Default for Options {
    fn default() -> Self {
        Self {
            probe_period: Duration::from_secs(1),
            probe_timeout: Duration::from_millis(300),
            suspicion_timeout: Duration::from_secs(5),
            gossip_period: Duration::from_millis(200),
            exchange_period: Duration::from_secs(10),
            announce_period: Duration::from_secs(30),
            forget_after: Duration::from_secs(24 * 3600),
        }
    }
}

impl Options {
    /// All times that are too short or contradict each other.
    pub fn problems(&self) -> Vec<Invalid> {
        let key = |name| format!("membership.{name}");
        let short = self.periods().map(|(name, time)| Invalid::if_below(&[&key(name)], time, Duration::from_millis(1)));
        let pairs = [
            ("probe_period", self.probe_period, "probe_timeout", self.probe_timeout.saturating_mul(2)),
            ("suspicion_timeout", self.suspicion_timeout, "probe_period", self.probe_period),
            ("forget_after", self.forget_after, "suspicion_timeout", self.suspicion_timeout),
        ];
        let pairs = pairs.map(|(name, time, other, least)| Invalid::if_below(&[&key(name), &key(other)], time, least));
        short.into_iter().chain(pairs).flatten().collect()
    }

    fn periods(&self) -> [(&'static str, Duration); 7] {
        [
            ("probe_period", self.probe_period),
            ("probe_timeout", self.probe_timeout),
            ("suspicion_timeout", self.suspicion_timeout),
            ("gossip_period", self.gossip_period),
            ("exchange_period", self.exchange_period),
            ("announce_period", self.announce_period),
            ("forget_after", self.forget_after),
        ]
    }

    pub(super) fn foca(&self) -> foca::Config {
        let fanout = NonZeroUsize::new(FANOUT).unwrap_or(NonZeroUsize::MIN);
        let every = |frequency, members| {
            let num_members = NonZeroUsize::new(members).unwrap_or(NonZeroUsize::MIN);
            Some(foca::PeriodicParams { frequency, num_members })
        };
        foca::Config {
            probe_period: self.probe_period,
            probe_rtt: self.probe_timeout,
            num_indirect_probes: fanout,
            max_transmissions: NonZeroU8::new(TRANSMISSIONS_MAX).unwrap_or(NonZeroU8::MIN),
            suspect_to_down_after: self.suspicion_timeout,
            remove_down_after: Some(self.forget_after),
            max_packet_size: NonZeroUsize::new(wire::SWIM_BYTES_MAX).unwrap_or(NonZeroUsize::MIN),
            notify_down_members: true,
            periodic_announce: every(self.exchange_period, 1),
            periodic_announce_to_down_members: every(self.exchange_period, 2),
            periodic_gossip: every(self.gossip_period, FANOUT),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn options_are_read_as_people_write_them() {
        let options: Options = toml::from_str("probe_period = '2s'\nprobe_timeout = '750ms'").expect("valid");
        assert_eq!(options.probe_timeout, Duration::from_millis(750));
        assert_eq!(options.announce_period, Options::default().announce_period);
        assert!(options.problems().is_empty());
        assert!(toml::from_str::<Options>("probe_periode = '2s'").is_err());
    }

    #[test]
    fn times_that_disagree_are_refused_by_both_names() {
        let options = Options { probe_timeout: Duration::from_millis(600), ..Options::default() };
        let text = options.problems().first().expect("twice 600 ms is above 1 s").to_string();
        assert!(text.contains("probe_timeout") && text.contains("probe_period"), "{text}");
        let options = Options { gossip_period: Duration::ZERO, ..Options::default() };
        let text = options.problems().first().expect("zero").to_string();
        assert!(text.contains("gossip_period"), "{text}");
    }
}
