//! A marketplace on top of the shop. README.md in this folder says how to run it.
//!
//! ```text
//! POST /v1/orders ─▶ checkout::set_prices ─▶ order (shop) ─▶ seller::book_sale ─▶ Seller
//!                          ▲ Product             ▲ shipping::ship
//! ```

mod checkout;
mod product;
mod seller;
mod shipping;

use quorate::prelude::*;

fn main() -> std::process::ExitCode {
    let shop = Shop::new().before_order(checkout::set_prices).on_order(seller::book_sale);
    Program::new("marketplace", env!("CARGO_PKG_VERSION"))
        .node(|builder| builder.app(shop).routes(shipping::routes()))
        .node(|builder| builder.app(product::Product::with_routes()).app(seller::Seller::with_routes()))
        .run()
}
