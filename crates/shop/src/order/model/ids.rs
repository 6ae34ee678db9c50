//! The ids of an order's payment, shipments, returns and receipts. Each has the suffix of the order's id.

use quorate_entity::__private::IdRange;

/// Maximum length of an order id, in bytes. It bounds what a stock stores per reservation.
pub const ID_BYTES_MAX: usize = 64;

/// Length of the ids that the API makes: `ord_` and 26 characters in lower case.
const MADE_ID_BYTES: u8 = 30;

/// The id of an order's payment: `pay_` and the suffix of the order's id.
pub fn payment_id(order_id: &str) -> String {
    ["pay_", suffix(order_id)].concat()
}

/// The number under which people know an order: the first characters of its id, in two groups.
pub fn number(order_id: &str) -> String {
    let letters = |from: usize| suffix(order_id).chars().skip(from).take(5).map(|letter| letter.to_ascii_uppercase());
    let mut number = String::with_capacity(11);
    number.extend(letters(0).chain(letters(5).next().map(|_| '-')).chain(letters(5)));
    number
}

/// The ids with this [`number`] that the API can make. Programs can choose other ids with the same number.
pub(super) fn made_with_number(number: &str) -> Option<IdRange> {
    let (first, second) = number.split_once('-').filter(|(first, second)| first.len() == 5 && second.len() == 5)?;
    let mut prefix = ["ord_", first, second].concat();
    prefix.make_ascii_lowercase();
    Some(IdRange { prefix, id_bytes: MADE_ID_BYTES })
}

/// `ful_`, the suffix of the order's id, and the number of the fulfillment from 1.
pub(crate) fn fulfillment_id(order_id: &str, at: usize) -> String {
    format!("ful_{}_{}", suffix(order_id), at + 1)
}

/// `ret_`, the suffix of the order's id, and the number of the return from 1.
pub(crate) fn return_id(order_id: &str, at: usize) -> String {
    format!("ret_{}_{}", suffix(order_id), at + 1)
}

/// `rcp_`, the suffix of the order's id, and the number of the recorded payment from 1.
pub(crate) fn receipt_id(order_id: &str, at: usize) -> String {
    format!("rcp_{}_{}", suffix(order_id), at + 1)
}

/// The index of a fulfillment, a return or a receipt in its list.
pub(super) fn index_of(id: &str) -> Option<usize> {
    id.rsplit_once('_')?.1.parse::<usize>().ok()?.checked_sub(1)
}

pub(crate) fn suffix(order_id: &str) -> &str {
    order_id.strip_prefix("ord_").unwrap_or(order_id)
}
