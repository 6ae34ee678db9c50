const LISTS_VERSION: u16 = 1; // raise it whenever `rows`, or what it looks at, changes

fn rows(cart: &Cart) -> Vec<Row> {
    let order = quorate::entity::newest_first(cart.created_at_ms);
    vec![Row::new("all", "", order), Row::new("status", cart.status.name(), order)]
}
