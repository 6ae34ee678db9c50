//! Sends requests through a third node while the link with their receiver is cut.
//!
//! ```text
//! sender ─ To(receiver) ─▶ relay ─ From(sender) ─▶ receiver        requests (`forward.rs`)
//! every node ─ report: its links ─▶ each of its peers              who can relay (`route.rs`)
//! ```
//!
//! Invariants:
//! - A request passes one relay at most, and is sent once. So the errors keep their meaning.
//! - A peer counts as up through a relay only after it has answered through that relay.
//! - The relay names the sender and its process, as its own link knows them. The receiver checks both as for a link.

mod forward;
pub(super) mod route;

use super::{CutLink, frame::Report, links::Links, slot::Slot, wire::Process};
use quorate_entity::NodeId;
use std::{collections::BTreeMap, sync::Arc};

/// The way to a peer through another one.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct Route {
    pub via: NodeId,
    pub process: Process,
    /// The peer's process was known before this route, so a new link with it must first prove that it works.
    pub outlasts_new_link: bool,
    /// The link has been missing for long enough to tell operators.
    pub is_cut: bool,
}

impl Links {
    /// Sends this node's report to the peers that have another one. With `again`, sends it to all.
    pub(super) fn announce(&self, again: bool) {
        let slots = self.slots();
        let report = self.report(&slots);
        for link in slots.iter().filter_map(|slot| slot.link()) {
            link.tell(&report, again);
        }
    }

    /// The cut links of this node, and those that its peers report. The smaller id comes first.
    pub(super) fn known_cuts(&self, me: NodeId) -> Vec<CutLink> {
        let slots = self.slots();
        let of_peers = slots.iter().filter_map(|slot| Some((slot.node, slot.link()?.report())));
        let mut cuts = BTreeMap::new();
        for (node, report) in [(me, self.report(&slots))].into_iter().chain(of_peers) {
            for (peer, via) in report.cuts {
                cuts.entry([node.min(peer), node.max(peer)]).or_insert(via);
            }
        }
        cuts.into_iter().map(|(between, via)| CutLink { between, via }).collect()
    }

    fn report(&self, slots: &[Arc<Slot>]) -> Report {
        let mut report = Report::default();
        // A node that stops offers no relay, so that its peers choose another one.
        for slot in slots.iter().filter(|_| !self.is_closing()) {
            match (slot.route(), slot.link()) {
                (Some(route), _) if route.is_cut => report.cuts.push((slot.node, route.via)),
                (None, Some(link)) => report.links.push((slot.node, link.process)),
                _ => {}
            }
        }
        report
    }
}
