//! The chunks that a sender reads, and the writes of their receiver.

use super::{
    super::outgoing::{busy_time_max, next_chunk},
    *,
};
use crate::replica::generations::Staged;

#[tokio::test]
async fn large_chunks_arrive_whole_and_within_their_limit() {
    const BYTES_MAX: usize = 4 << 20;
    let (storage, _) = in_memory();
    let row = |n: u8| ([keys::prefix(GROUP, 0), vec![b'z', n]].concat(), Some(vec![n; 40_000].into()));
    storage.write(Write::State((0..250).map(row).collect())).await.unwrap();
    let machine = ShardMachine::open(GROUP, storage, Arc::default(), 100).unwrap();
    machine.apply(blanks(LAST.term, 0..LAST.index + 1)).unwrap();
    machine.checkpoint().await.unwrap();
    let mut source = machine.snapshot().await.unwrap().unwrap();

    let (target, _) = in_memory();
    let copy = ShardMachine::open(GROUP, target.clone(), Arc::default(), 100).unwrap();
    let mut sink = copy.receive().await.unwrap();
    while let Some(chunk) = next_chunk(&mut *source, usize::MAX).await.unwrap() {
        let chunk = decompress(&chunk).unwrap();
        assert!(chunk.len() < BYTES_MAX + 40_000, "{}", chunk.len());
        sink.put(chunk).await.unwrap();
    }
    assert_eq!(sink.chunks(), 3);
    sink.verify(&source.applied(), source.sum(), None).await.unwrap();
    copy.install(sink, source.applied()).await.unwrap();
    assert_eq!(rows(&*target), 250);
}

#[tokio::test]
async fn later_chunks_write_only_rows_among_the_keys_of_their_group() {
    let (snapshot, (storage, _)) = (Snapshot::new().await, in_memory());
    let replica = receiver(&storage).await;
    let note = || storage.get(&keys::note(GROUP, keys::STAGED)).unwrap().expect("the transfer has begun");
    snapshot.send(&replica, FIRST, 0..1).await;
    let first = note();
    snapshot.send(&replica, FIRST, 1..3).await;
    assert_eq!(note(), first);
    let staged = Staged::load(&*storage, GROUP).unwrap();
    assert_eq!(staged.chunks, 3);

    // A build before protocol 6 continues the transfer, or begins another one.
    for (generation, chunks) in [(staged.generation, 4), (staged.generation + 2, 1)] {
        let older = Staged { generation, chunks, ..staged };
        storage.write(Write::State(vec![older.change(GROUP).unwrap()])).await.unwrap();
        assert_eq!(Staged::load(&*storage, GROUP).unwrap().chunks, chunks);
    }
}

#[tokio::test]
async fn time_for_reading_back_grows_with_the_snapshot() {
    let snapshot = Snapshot::new().await;
    let timeout = Duration::from_secs(120);
    let end = Request::End { transfer: FIRST, end: SnapshotEnd { chunks: 5_000, ..snapshot.end(0) }, sum: None };
    assert_eq!(busy_time_max(&end, timeout), timeout * 5_010);
    assert_eq!(busy_time_max(&snapshot.piece(FIRST, 0), timeout), timeout * 10);
}
