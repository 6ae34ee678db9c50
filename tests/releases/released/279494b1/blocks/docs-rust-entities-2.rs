use quorate::{entity::newest_first, prelude::*};

struct Cart;

impl Entity for Cart {
    const TYPE: &'static str = "cart";
    const LISTS_VERSION: u16 = 1;
    type State = (String, u64); // the status, and the time of its change
    type Command = String;
    type Event = (String, u64);
    type Reply = ();
    type Rejection = String;

    fn decide(_: &Self::State, status: String, context: &Context<'_>) -> Decision<Self> {
        Decision::accept(vec![(status, context.now_ms)], ())
    }

    fn evolve(cart: &mut Self::State, event: &Self::Event) {
        *cart = event.clone();
    }

    fn rows((status, at_ms): &Self::State) -> Vec<Row> {
        vec![Row::new("all", "", newest_first(*at_ms)), Row::new("status", status.clone(), newest_first(*at_ms))]
    }
}

async fn open_carts(cluster: &Cluster) -> Result<(), Unavailable> {
    let open = Listing::of("status", "open").limit(50);
    let page = cluster.list::<Cart>(&open).await?; // data: place, state, version; has_more
    let next = cluster.list::<Cart>(&open.after(page.data.last().map(|last| last.place.clone()))).await?;
    Ok(())
}
