use super::*;
use crate::replication::{
    Position,
    types::{Command, Entry, log_id},
};
use futures::channel::mpsc;
use openraft::{EntryPayload, Vote, entry::RaftEntry};

const FAST: NodeId = NodeId(2);
const SLOW: NodeId = NodeId(3);

fn at(index: u64) -> LogId {
    log_id(Position { term: 1, index })
}

/// A request with one entry, which commits the entry before it.
fn append(index: u64, bytes: usize) -> Request {
    let entry = Entry::new(at(index), EntryPayload::Normal(Command(vec![1; bytes].into())));
    let before = Some(at(index - 1));
    Request { vote: Vote::new_committed(1, 1), prev_log_id: before, entries: vec![entry], leader_commit: before }
}

/// The spare followers after these acknowledgements to node 1.
fn spare_after(voters: &[&[u64]], acknowledgements: &[(u64, u64)]) -> Vec<u64> {
    let (pacing, voters) = (Pacing::new(), voters.iter().map(|set| set.iter().copied().collect()).collect::<Vec<_>>());
    for (follower, index) in acknowledgements {
        pacing.acknowledged(NodeId(*follower), at(*index), &voters);
    }
    let state = pacing.0.lock();
    state.spare.iter().map(|follower| follower.0).collect()
}

#[test]
fn followers_that_answer_after_the_quorum_are_spare() {
    assert_eq!(spare_after(&[&[1, 2, 3]], &[(2, 5), (3, 5)]), [3]);
    assert_eq!(spare_after(&[&[1, 2, 3, 4, 5]], &[(5, 5), (2, 5), (3, 5), (4, 5)]), [3, 4]);
    assert!(spare_after(&[&[1, 2]], &[(2, 5), (2, 5)]).is_empty());
    assert!(spare_after(&[&[1, 2]], &[(3, 5), (2, 5)]).is_empty(), "a learner completes no quorum");
    assert!(spare_after(&[&[1, 2, 3], &[1, 3, 4]], &[(2, 5), (4, 5), (3, 5)]).is_empty(), "the voters change");
}

#[test]
fn spare_follower_replaces_one_that_it_overtakes() {
    assert_eq!(spare_after(&[&[1, 2, 3]], &[(2, 5), (3, 5), (3, 6), (2, 6)]), [2]);
}

#[tokio::test]
async fn only_small_requests_for_a_spare_follower_are_merged() {
    for (follower, bytes, entries) in [(SLOW, 10, 2), (FAST, 10, 1), (SLOW, HELD_BYTES_MAX, 1)] {
        let (pacing, (sender, requests)) = (Pacing::new(), mpsc::unbounded());
        let mut paced = Box::pin(pacing.pace(follower, requests));
        for follower in [FAST, SLOW] {
            pacing.acknowledged(follower, at(1), &[[1, 2, 3].into()]);
        }
        for index in [2, 3] {
            sender.unbounded_send(append(index, bytes)).unwrap();
        }
        let sent = paced.next().await.unwrap();
        assert_eq!((sent.prev_log_id, sent.leader_commit), (Some(at(1)), Some(at(entries))));
        assert_eq!(sent.entries.last().map(|entry| entry.log_id), Some(at(1 + entries)));
    }
}

/// A request without entries, which commits the last entry.
fn notice(last: u64) -> Request {
    Request { entries: Vec::new(), ..append(last + 1, 0) }
}

#[tokio::test]
async fn notice_travels_with_the_next_entry_or_with_the_next_flush() {
    let (sender, requests) = mpsc::unbounded();
    let mut paced = Box::pin(Pacing::new().pace(FAST, requests));
    sender.unbounded_send(notice(1)).unwrap();
    assert!(paced.next().now_or_never().is_some(), "the first request of a stream does not wait");

    sender.unbounded_send(notice(1)).unwrap();
    assert!(paced.next().now_or_never().is_none());
    sender.unbounded_send(append(2, 10)).unwrap();
    let sent = paced.next().now_or_never().flatten().unwrap();
    assert_eq!((sent.prev_log_id, sent.entries.len()), (Some(at(1)), 1));

    sender.unbounded_send(notice(2)).unwrap();
    assert_eq!(paced.next().await.unwrap().leader_commit, Some(at(2)));
}

/// The entries of each request for a follower that lacks eight entries of this size.
async fn requests_for_backlog(pacing: &Pacing, follower: NodeId, bytes: usize) -> Vec<Vec<u64>> {
    let backlog = stream::iter((2..10).map(move |index| append(index, bytes)));
    let paced = pacing.pace(follower, backlog);
    for follower in [FAST, SLOW] {
        pacing.acknowledged(follower, at(1), &[[1, 2, 3].into()]);
    }
    paced.map(|request| request.entries.iter().map(RaftEntry::index).collect::<Vec<u64>>()).collect().await
}

#[tokio::test]
async fn spare_follower_that_is_behind_gets_larger_requests_than_the_quorum() {
    assert_eq!(requests_for_backlog(&Pacing::new(), FAST, 512 << 10).await.len(), 8);
    let limited_by_size = requests_for_backlog(&Pacing::new(), SLOW, 512 << 10).await;
    assert_eq!(limited_by_size, [vec![2], vec![3, 4], vec![5, 6], vec![7, 8], vec![9]]);
    let limited_by_number = requests_for_backlog(&Pacing::new(), SLOW, 32 << 10).await;
    assert_eq!(limited_by_number, [vec![2], vec![3, 4, 5, 6], vec![7, 8, 9]]);
}

#[tokio::test]
async fn requests_are_not_enlarged_while_other_groups_hold_all_permits() {
    let pacing = Pacing::new();
    pacing.share(Instant::now(), &Arc::new(Semaphore::new(0)));
    assert_eq!(requests_for_backlog(&pacing, SLOW, 512 << 10).await.len(), 8);
}

#[test]
fn slow_link_gets_no_large_requests() {
    let after = |time_ms| large_bytes(512 << 10, Duration::from_millis(time_ms));
    assert_eq!([0, 40, 100].map(after), [LARGE_BYTES_MAX; 3]);
    assert_eq!(after(500), 256 << 10);
}
