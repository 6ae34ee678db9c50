use super::*;
use crate::replication::{
    Position,
    types::{Command, Entry, log_id},
};
use futures::{FutureExt, channel::oneshot};
use openraft::{EntryPayload, Vote, entry::RaftEntry};
use parking_lot::Mutex;
use tokio::time::Instant;

/// A follower that answers when the test says so.
#[derive(Default)]
struct Scripted {
    unanswered: Mutex<Vec<(u64, oneshot::Sender<Appending>)>>,
    acknowledged: Mutex<Vec<u64>>,
    is_spare: bool,
}

impl Follower for Scripted {
    fn append(&self, request: Request) -> BoxFuture<'_, Appending> {
        let (answer, answered) = oneshot::channel();
        self.unanswered.lock().push((request.entries[0].index(), answer));
        Box::pin(async { answered.await.expect("the test answers") })
    }

    fn acknowledged(&self, last: LogId) {
        self.acknowledged.lock().push(last.index());
    }

    fn is_spare(&self) -> bool {
        self.is_spare
    }
}

impl Scripted {
    fn unanswered(&self) -> Vec<u64> {
        self.unanswered.lock().iter().map(|(index, _)| *index).collect()
    }

    fn answer(&self, index: u64, result: AppendResult<Types>) {
        let position = self.unanswered().iter().position(|sent| *sent == index).expect("the append was sent");
        let (_, answer) = self.unanswered.lock().remove(position);
        assert!(answer.send(Ok(result)).is_ok());
    }

    fn accept(&self, index: u64) {
        self.answer(index, Ok(Some(at(index))));
    }

    fn report_conflict(&self, index: u64) {
        self.answer(index, Err(AppendError::Conflict { log_id: at(index - 1), hint: None }));
    }
}

fn at(index: u64) -> LogId {
    log_id(Position { term: 1, index })
}

fn append(index: u64, bytes: usize) -> Request {
    let entry = Entry::new(at(index), EntryPayload::Normal(Command(vec![1; bytes].into())));
    Request {
        vote: Vote::new_committed(1, 1),
        prev_log_id: Some(at(index - 1)),
        entries: vec![entry],
        leader_commit: None,
    }
}

/// A stream of the entries 1 to 9, whose first append has been sent.
fn stream_to(follower: &Scripted, bytes: usize) -> impl Stream<Item = Appending> + Unpin {
    let mut results = Box::pin(send(follower, stream::iter((1..10).map(move |index| append(index, bytes)))));
    assert!(ready(&mut results).is_empty());
    assert_eq!(follower.unanswered(), [1]);
    results
}

/// The results that are ready: the index of each acknowledgement, `conflict`, and `end`.
fn ready(results: &mut (impl Stream<Item = Appending> + Unpin)) -> Vec<String> {
    let mut found = Vec::new();
    while let Some(result) = results.next().now_or_never() {
        let Some(result) = result else {
            found.push("end".to_owned());
            break;
        };
        found.push(match result {
            Ok(Ok(Some(last))) => last.index().to_string(),
            _ => "conflict".to_owned(),
        });
    }
    found
}

#[test]
fn four_small_appends_overlap_and_their_results_keep_their_order() {
    let follower = Scripted::default();
    let mut results = stream_to(&follower, 10);
    follower.accept(1);
    assert_eq!(ready(&mut results), ["1"]);
    assert_eq!(follower.unanswered(), [2, 3, 4, 5]);
    follower.accept(3);
    assert!(ready(&mut results).is_empty());
    follower.accept(2);
    assert_eq!(ready(&mut results), ["2", "3"]);
    assert_eq!(follower.unanswered(), [4, 5, 6, 7]);
    assert_eq!(*follower.acknowledged.lock(), [1, 2, 3]);
}

#[test]
fn large_appends_and_those_for_a_spare_follower_do_not_overlap() {
    for (is_spare, bytes) in [(false, HELD_BYTES_MAX), (true, 10)] {
        let follower = Scripted { is_spare, ..Scripted::default() };
        let mut results = stream_to(&follower, bytes);
        follower.accept(1);
        assert_eq!(ready(&mut results), ["1"]);
        assert_eq!(follower.unanswered(), [2]);
    }
}

#[test]
fn conflict_of_an_append_that_has_overtaken_another_only_ends_the_stream() {
    let follower = Scripted::default();
    let mut results = stream_to(&follower, 10);
    follower.accept(1);
    assert_eq!(ready(&mut results), ["1"]);
    follower.report_conflict(3);
    follower.accept(2);
    assert_eq!(ready(&mut results), ["2", "end"]);
}

#[test]
fn conflict_of_a_lone_append_is_reported() {
    let follower = Scripted::default();
    let mut results = stream_to(&follower, 10);
    follower.report_conflict(1);
    assert_eq!(ready(&mut results), ["conflict", "end"]);
}

#[tokio::test]
async fn early_append_waits_for_the_one_before_it_but_not_for_ever() {
    let last_appended = watch::Sender::new(Some(at(1)));
    let early = append(3, 10);
    let mut turn = Box::pin(wait_for_turn(&early, &last_appended));
    assert!((&mut turn).now_or_never().is_none());
    last_appended.send_replace(Some(at(2)));
    assert!(turn.now_or_never().is_some());

    let began = Instant::now();
    wait_for_turn(&append(4, 10), &last_appended).await;
    assert!(began.elapsed() >= TURN_WAIT_MAX);

    let of_new_leader = Request { vote: Vote::new_committed(2, 3), ..append(4, 10) };
    assert!(wait_for_turn(&of_new_leader, &last_appended).now_or_never().is_some());
}
