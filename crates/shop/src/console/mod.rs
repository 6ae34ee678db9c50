//! The shop's pages of the console.

/// The scripts, in the order in which the browser runs them.
pub fn scripts() -> Vec<&'static str> {
    vec![include_str!("orders.js"), include_str!("stock.js"), include_str!("webhooks.js")]
}
