//! The shop's pages of the console.

use crate::currencies;
use std::sync::LazyLock;

/// The files share one scope, so they can use each other's functions. Pages are listed in this order.
const FILES: [&str; 17] = [
    include_str!("money.js"),
    include_str!("parts.js"),
    include_str!("order_lines.js"),
    include_str!("order_list.js"),
    include_str!("order_timeline.js"),
    include_str!("order_account.js"),
    include_str!("order_page.js"),
    include_str!("order_dialog.js"),
    include_str!("order_inputs.js"),
    include_str!("order_resolutions.js"),
    include_str!("order_actions.js"),
    include_str!("order_address.js"),
    include_str!("orders.js"),
    include_str!("payments.js"),
    include_str!("stock_import.js"),
    include_str!("stock.js"),
    include_str!("webhooks.js"),
];

static SCRIPT: LazyLock<String> = LazyLock::new(|| currency_digits() + &FILES.concat());

/// The scripts for [`quorate_http::App::console`].
pub fn scripts() -> Vec<&'static str> {
    vec![SCRIPT.as_str()]
}

/// A script that defines the digits of each currency's minor unit.
fn currency_digits() -> String {
    let entries = currencies::TABLE.map(|(code, digits)| format!("{}: {digits}", String::from_utf8_lossy(&code)));
    format!("const CURRENCY_DIGITS = {{ {} }};\n", entries.join(", "))
}
