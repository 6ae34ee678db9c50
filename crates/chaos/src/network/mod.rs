//! The network between the nodes, and the faults in it.
//!
//! ```text
//! namespace:  n1 ─ 127.0.1.1 ────── nft drops ──────▶ 127.0.1.2 ─ n2      cuts, loss
//! proxy:      n1 ─ 127.0.1.1 ─▶ 127.0.2.2 (proxy) ──▶ 127.0.1.2 ─ n2      everything
//! both:       n1 ─ 127.0.1.1 ─ nft ─▶ 127.0.2.2 (proxy) ─▶ 127.0.1.2 ─ n2
//! ```
//!
//! If the run has its own network namespace, the kernel drops packets, so TCP retransmits, backs off and gives up as
//! in a real network. nft cannot delay, reorder or duplicate packets, nor reset connections: proxies do that. Without
//! a namespace, proxies cause all network faults. In a namespace, proxies run only if the plan has faults that need
//! them; otherwise the nodes are connected directly.

mod filter;
mod namespace;
mod proxy;

pub use namespace::{Entrance, Namespace};
pub use proxy::{Change, Condition};

use super::plan::Plan;
use filter::Filter;
use proxy::Proxies;
use std::net::SocketAddrV4;

/// The way in which network faults are caused.
#[derive(Debug, Clone)]
pub enum Way {
    /// Without privileges. `why` is the reason why no namespace is used.
    Proxy { why: String },
    /// This process runs in the namespace.
    Namespace(Namespace),
}

impl Way {
    /// Its name on the command line.
    #[must_use]
    pub fn name(&self) -> &'static str {
        match self {
            Self::Proxy { .. } => "proxy",
            Self::Namespace(_) => "namespace",
        }
    }

    /// True if the plan needs proxies.
    pub fn needs_proxies(&self, plan: &Plan) -> bool {
        match self {
            Self::Proxy { .. } => true,
            Self::Namespace(_) => plan.events.iter().any(|event| event.fault.needs_proxy()),
        }
    }
}

/// `listen` is the node's own address. `proxied` is the address at which a proxy listens for it.
#[derive(Debug, Clone, Copy)]
pub struct Place {
    pub listen: SocketAddrV4,
    pub proxied: SocketAddrV4,
}

/// The means to cause network faults. At least one of `filter` and `proxies` is present.
pub struct Network {
    filter: Option<Filter>,
    proxies: Option<Proxies>,
    /// For each node, the numbers of its places, from 1.
    places_of: Vec<Vec<u16>>,
    /// For people: the way, and the reason for it.
    pub about: String,
}

impl Network {
    /// `places` has one place for each node, and then a second one for each if nodes change their addresses. Must be
    /// called inside a tokio runtime.
    ///
    /// # Errors
    /// An address that cannot be listened on, or a namespace that cannot be set up.
    pub async fn start(way: &Way, plan: &Plan, places: &[Place]) -> Result<Self, String> {
        Self::start_with(way, plan, places, way.needs_proxies(plan)).await
    }

    /// Like [`Self::start`]. It starts proxies if `by_proxy` is set.
    pub(crate) async fn start_with(way: &Way, plan: &Plan, places: &[Place], by_proxy: bool) -> Result<Self, String> {
        let proxies = match by_proxy {
            true => Some(Proxies::start(places, plan.seed).await.map_err(|error| error.to_string())?),
            false => None,
        };
        let filter = match way {
            Way::Proxy { .. } => None,
            Way::Namespace(namespace) => Some(Filter::start(namespace.nft(), places).await?),
        };
        let about = match (way, &proxies) {
            (Way::Proxy { why }, _) => format!("a proxy between the nodes, on loopback, without privileges: {why}"),
            (Way::Namespace(namespace), None) => {
                format!("a network namespace of the run's own ({}), where nft drops packets", namespace.id())
            }
            (Way::Namespace(namespace), Some(_)) => format!(
                "a network namespace of the run's own ({}), where nft drops packets; a proxy delays, duplicates, reorders and resets",
                namespace.id()
            ),
        };
        let places_of = |node| (node..=places.len() as u16).step_by(plan.nodes.into()).collect();
        Ok(Self { filter, proxies, places_of: (1..=plan.nodes).map(places_of).collect(), about })
    }

    /// Activates a change until [`Network::restore`] is called with the same number.
    ///
    /// # Errors
    /// The change was not applied, or only in part.
    pub async fn apply(&self, number: u64, change: Change) -> Result<(), String> {
        let change = Change { pairs: self.between_places(&change.pairs), ..change };
        let (dropped, rest) = match self.filter {
            Some(_) => split(&change),
            None => (None, Some(change)),
        };
        if let (Some(filter), Some(change)) = (&self.filter, dropped) {
            filter.apply(number, change).await?;
        }
        match (&self.proxies, rest) {
            (Some(proxies), Some(change)) => proxies.apply(number, change),
            (None, Some(_)) => return Err("there is no proxy between the nodes".into()),
            (_, None) => {}
        }
        Ok(())
    }

    /// # Errors
    /// Packets are still dropped.
    pub async fn restore(&self, number: u64) -> Result<(), String> {
        if let Some(proxies) = &self.proxies {
            proxies.restore(number);
        }
        match &self.filter {
            Some(filter) => filter.restore(number).await,
            None => Ok(()),
        }
    }

    /// # Errors
    /// Packets are still dropped.
    pub async fn restore_all(&self) -> Result<(), String> {
        if let Some(proxies) = &self.proxies {
            proxies.restore_all();
        }
        match &self.filter {
            Some(filter) => filter.restore_all().await,
            None => Ok(()),
        }
    }

    /// Resets every connection from or to a node (counted from 1).
    ///
    /// # Errors
    /// There are no proxies.
    pub fn reset(&self, node: u16) -> Result<(), String> {
        let proxies = self.proxies.as_ref().ok_or("there is no proxy between the nodes")?;
        self.places_of(node).for_each(|place| proxies.reset(place));
        Ok(())
    }

    /// Number of packets that the kernel has dropped. `None` without a namespace.
    pub async fn packets_dropped(&self) -> Option<u64> {
        self.filter.as_ref()?.packets_dropped().await.ok()
    }

    fn places_of(&self, node: u16) -> impl Iterator<Item = u16> {
        self.places_of.get(usize::from(node).wrapping_sub(1)).into_iter().flatten().copied()
    }

    /// Turns directions between nodes into the directions between all their places.
    fn between_places(&self, pairs: &[(u16, u16)]) -> Vec<(u16, u16)> {
        let from_places = pairs.iter().flat_map(|(from, to)| self.places_of(*from).map(|from| (from, *to)));
        from_places.flat_map(|(from, to)| self.places_of(to).map(move |to| (from, to))).collect()
    }
}

/// Splits a change into the part for the kernel and the part for the proxies.
fn split(change: &Change) -> (Option<Change>, Option<Change>) {
    let Condition { blocked, loss, .. } = change.condition;
    let dropped = Condition { blocked, loss, ..Condition::default() };
    let rest = Condition { blocked: false, loss: 0.0, ..change.condition };
    let part =
        |condition| (condition != Condition::default()).then(|| Change { pairs: change.pairs.clone(), condition });
    (part(dropped), part(rest))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{fault::Kind, plan::Wanted};
    use std::time::Duration;

    #[test]
    fn the_kernel_drops_and_proxies_do_the_rest() {
        let all = Condition { blocked: true, loss: 0.2, delay: Duration::from_millis(5), ..Condition::default() };
        let change = |condition| Change { pairs: vec![(1, 2)], condition };
        let (dropped, rest) = split(&change(all));
        assert_eq!(dropped, Some(change(Condition { delay: Duration::ZERO, ..all })));
        assert_eq!(rest, Some(change(Condition { delay: all.delay, ..Condition::default() })));
        assert_eq!(split(&change(Condition::blocked())), (Some(change(Condition::blocked())), None));
    }

    #[test]
    fn a_namespace_needs_proxies_only_for_what_nft_cannot_do() {
        let plan =
            |kinds: &[Kind]| Wanted { faults: Some(kinds.to_vec()), ..Wanted::default() }.decide(1).expect("a plan");
        let namespace = Way::Namespace(Namespace::for_tests());
        assert!(!namespace.needs_proxies(&plan(&[Kind::Kill, Kind::Partition, Kind::PartitionOneWay, Kind::Loss])));
        for kind in [Kind::Delay, Kind::Reorder, Kind::Duplicate, Kind::Reset] {
            assert!(namespace.needs_proxies(&plan(&[Kind::Kill, kind])), "{kind}");
        }
        assert!(Way::Proxy { why: String::new() }.needs_proxies(&plan(&[Kind::Kill])));
    }

    #[test]
    fn a_fault_follows_nodes_to_their_other_addresses() {
        let places_of = vec![vec![1, 4], vec![2, 5], vec![3, 6]];
        let network = Network { filter: None, proxies: None, places_of, about: String::new() };
        assert_eq!(network.between_places(&[(1, 3)]), [(1, 3), (1, 6), (4, 3), (4, 6)]);
    }

    #[tokio::test]
    async fn what_nobody_is_there_for_is_an_error_and_not_done() {
        let network = Network { filter: None, proxies: None, places_of: vec![vec![1], vec![2]], about: String::new() };
        let slow = Condition { delay: Duration::from_millis(5), ..Condition::default() };
        let applied = network.apply(1, Change { pairs: vec![(1, 2)], condition: slow }).await;
        assert!(applied.is_err() && network.reset(1).is_err());
    }
}
