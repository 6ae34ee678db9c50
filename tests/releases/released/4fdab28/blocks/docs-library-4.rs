let open = Listing::of("status", "open").limit(50);
let page = cluster.list::<CartEntity>(&open).await?; // data: place, state, version; has_more
let next = cluster.list::<CartEntity>(&open.after(page.data.last().map(|last| last.place.clone()))).await?;
