//! Parts of an app that must work together, or fail with a reason.

use quorate::{
    cluster::{Tap, Tapped},
    entity::newest_first,
    prelude::*,
};
use std::sync::{Arc, Mutex};

struct Points<const LISTS_VERSION: u16>;

impl<const LISTS_VERSION: u16> Entity for Points<LISTS_VERSION> {
    const TYPE: &'static str = if LISTS_VERSION == 0 { "unlisted" } else { "points" };
    const LISTS_VERSION: u16 = LISTS_VERSION;
    const LISTS: &'static [&'static str] = &["all"];
    type State = u64;
    type Command = u64;
    type Event = u64;
    type Reply = ();
    type Rejection = String;

    fn decide(_: &u64, points: u64, _: &Context<'_>) -> Decision<Self> {
        Decision::accept(vec![points], ())
    }

    fn evolve(state: &mut u64, points: &u64) {
        *state += points;
    }

    fn rows(state: &u64) -> Vec<Row> {
        vec![Row::new("all", "", newest_first(*state))]
    }
}

#[tokio::test]
async fn list_that_cannot_work_is_an_error() {
    let cluster = Cluster::in_memory(1).entity::<Points<0>>().entity::<Points<1>>().start().await.expect("it starts");
    cluster.entity::<Points<1>>("ada").ask(50_u64).await.expect("it is added");
    let all = || Listing::of("all", "");
    let count = async |listing: Listing| cluster.list::<Points<1>>(&listing).await.map(|page| page.data.len());
    assert_eq!(count(all().orders(newest_first(90)..=newest_first(10))).await, Ok(1));
    let mistakes = [
        (count(all().orders(newest_first(10)..=newest_first(90))).await, "the later time comes first"),
        (count(Listing::of("al", "")).await, "no list `al`"),
        (count(all().and("al", "")).await, "no list `al`"),
        (cluster.list::<Points<0>>(&all()).await.map(|page| page.data.len()), "`LISTS_VERSION`"),
    ];
    for (result, reason) in mistakes {
        assert!(matches!(&result, Err(Unavailable::Invalid { detail }) if detail.contains(reason)), "{result:?}");
    }
    cluster.shutdown().await;
}

struct Note(&'static str, Arc<Mutex<Vec<&'static str>>>);

impl Tap<Points<1>> for Note {
    fn effects(&self, _: &Tapped<'_, Points<1>>) -> Vec<Effect> {
        self.1.lock().expect("no panic").push(self.0);
        Vec::new()
    }
}

#[tokio::test]
async fn taps_of_one_type_run_in_the_order_of_their_registration() {
    let notes = Arc::new(Mutex::new(Vec::new()));
    let builder = ["first", "second"].into_iter().fold(Cluster::in_memory(1), |builder, name| {
        let note = Arc::new(Note(name, notes.clone()));
        builder.extend(move |node| node.tap::<Points<1>>(note.clone())).entity::<Points<1>>()
    });
    let cluster = builder.start().await.expect("it starts");
    cluster.entity::<Points<1>>("ada").ask(1_u64).await.expect("it is added");
    assert_eq!(*notes.lock().expect("no panic"), ["first", "second"]);
    cluster.shutdown().await;
}

/// It panics if the dependencies turn on both of rustls's providers.
#[test]
#[expect(deprecated, reason = "apps and their dependencies still call it")]
fn tls_client_of_an_app_finds_its_provider() {
    let builder = tokio_rustls::rustls::ClientConfig::builder();
    assert!(!builder.crypto_provider().cipher_suites.is_empty());
}
