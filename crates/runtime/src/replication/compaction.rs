//! Checkpoints of a group, the entries that its log may drop after them, and the snapshots that replace those entries.

use super::{Group, Options, transfer::Checkpoint, types::position};
use crate::probe::{self, Point};
use openraft::{LogIdOptionExt, async_runtime::watch::WatchReceiver};
use quorate_entity::NodeId;
use quorate_net::transport::is_up;
use std::{collections::BTreeMap, io, time::Duration};

/// A leader repeats the offer of a snapshot several times within this time.
const OFFER_INTERVAL_MAX: Duration = Duration::from_secs(3);

impl Group {
    /// Makes the applied state durable, so that Raft can drop the log before it.
    pub async fn checkpoint(&self) -> Result<(), String> {
        self.raft.trigger().snapshot().await.map_err(|e| e.to_string())
    }

    /// True if the last checkpoint covers the applied part of the log up to `upto`, and has the applied term.
    ///
    /// A leader postpones a truncation while it sends those entries. If it steps down meanwhile, openraft resumes it
    /// only after a newer checkpoint. The next leader's first entry makes one possible, also in an idle group.
    pub fn is_checkpointed(&self, upto: u64) -> bool {
        let metrics = self.raft.metrics();
        let metrics = metrics.borrow_watched();
        let ids = [metrics.snapshot, metrics.last_applied];
        let [checkpoint, applied] = ids.map(|id| id.map(|id| id.index()));
        let [checkpoint_term, applied_term] = ids.map(|id| id.map(|id| position(&id).term));
        checkpoint >= applied.min(Some(upto)) && checkpoint_term >= applied_term
    }

    /// Drops the log up to `upto`, as far as the last checkpoint covers it. Replicas that lack some of these entries
    /// then get a snapshot.
    pub async fn purge(&self, upto: u64) -> Result<(), String> {
        self.raft.trigger().purge_log(upto).await.map_err(|e| e.to_string())
    }

    /// Drops the entries beyond `replication.entries_kept`, and those up to `outdated`.
    ///
    /// The entries after a snapshot in transfer stay while the disk has room. Without them, its receiver would need the
    /// next snapshot at once, and a large shard would never be filled.
    ///
    /// The entries that a replica lacks stay while the store finds them cheaper than a snapshot.
    ///
    /// A disputed replica sends no snapshot, so it keeps its whole log. The only right replica may be the one that is behind.
    pub(crate) async fn trim_log(&self, outdated: Option<u64>) -> Result<(), String> {
        if !self.machine.may_send() && !self.replicas.is_low_here() {
            return Ok(());
        }
        let (checkpoint, purged) = {
            let metrics = self.raft.metrics();
            let metrics = metrics.borrow_watched();
            (metrics.snapshot.index(), metrics.purged.index())
        };
        let Some(checkpoint) = checkpoint else { return Ok(()) };
        let too_many = checkpoint.checked_sub(self.entries_kept);
        let mut upto = too_many.max(outdated).min(Some(checkpoint));
        let matched = self.lag().matched;
        let first = purged.map_or(0, |purged| purged + 1);
        if upto > purged
            && let Some(lacked) = first_lacked(&matched, first, self.has_absent_voter())
            && upto >= Some(lacked)
            && self.storage.may_keep_more()
        {
            let is_limited = self.entries_kept < Options::default().entries_kept;
            upto = lacked.checked_sub(1).max(too_many.filter(|_| is_limited));
        }
        let needed = self.network.outgoing.needed_after(&matched, checkpoint, self.network.snapshot_timeout);
        if needed.is_some() && needed < upto && !self.replicas.is_low_here() {
            probe::reached(Point::KeepsEntries, None);
            upto = needed;
        }
        match upto.filter(|_| upto > purged) {
            Some(upto) => self.purge(upto).await,
            None => Ok(()),
        }
    }

    fn has_absent_voter(&self) -> bool {
        let voters = self.voters();
        let links = self.network.peers.transport.links();
        let links = links.borrow();
        voters.into_iter().any(|voter| voter != self.me() && !is_up(&links, voter))
    }

    /// True if the replica waits for a snapshot or receives one. Only that replica and its leader know this.
    pub(crate) fn needs_snapshot(&self, replica: NodeId) -> bool {
        if replica == self.me() {
            return self.offered_snapshot_at.lock().is_some_and(|at| at.elapsed() < OFFER_INTERVAL_MAX);
        }
        let is_behind_log = || self.lag().matched.get(&replica).is_some_and(|at| Some(*at) < self.purged_index());
        self.network.outgoing.is_unfinished(replica) && is_behind_log()
    }

    /// True while this leader keeps entries for the receiver of a snapshot.
    pub(crate) fn is_filling(&self) -> bool {
        self.network.outgoing.is_filling()
    }

    /// The index of the last entry that the log has dropped.
    pub(crate) fn purged_index(&self) -> Option<u64> {
        self.raft.metrics().borrow_watched().purged.index()
    }

    /// True while this leader sends a snapshot. Another leader would have to begin again.
    pub(crate) fn is_sending(&self) -> bool {
        self.network.outgoing.is_sending()
    }

    pub(crate) fn is_sending_to(&self, replica: NodeId) -> bool {
        self.network.outgoing.is_sending_to(replica)
    }

    /// Sends a new checkpoint to a barred replica, for as long as this replica leads.
    pub(crate) async fn refill(&self, replica: NodeId) -> io::Result<()> {
        let (mut leadership, vote) = (self.leadership(), self.raft.metrics().borrow_watched().vote);
        let send = async {
            let after = self.machine.applied().position.map_or(0, |at| at.index);
            let client = self.network.client(replica);
            match self.network.outgoing.send(&client, &*self.machine, vote, after, Checkpoint::New).await {
                // The replica asks again.
                Err(error) if error.kind() == io::ErrorKind::WouldBlock => Ok(()),
                sent => sent.map(drop),
            }
        };
        tokio::select! {
            biased;
            _ = leadership.wait_for(|now| !now.is_me || now.term != vote.leader_id.term) => Ok(()),
            sent = send => sent,
        }
    }

    /// Deletes the rows of a snapshot whose last chunk came `silence` ago or earlier. Returns `false` if a transfer is in
    /// progress.
    pub(crate) async fn delete_broken_transfer(&self, silence: Duration) -> io::Result<bool> {
        self.incoming.delete_broken_transfer(silence).await
    }
}

/// The first entry that another replica may still need, of a log that begins at `first`.
///
/// `matched` has 0 for a replica that has not answered this leader, and is empty on a follower. A follower keeps its log
/// for an absent voter, because it may be the leader when that one returns.
fn first_lacked(matched: &BTreeMap<NodeId, u64>, first: u64, has_absent_voter: bool) -> Option<u64> {
    if matched.is_empty() {
        return has_absent_voter.then_some(first);
    }
    let next = matched.values().map(|matched| if *matched == 0 { first } else { matched + 1 });
    // A replica that is further behind needs a snapshot in any case.
    next.filter(|next| *next >= first).min()
}

#[cfg(test)]
mod tests;
