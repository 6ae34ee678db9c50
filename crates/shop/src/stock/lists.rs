//! The lists that contain a stock. Each is sorted by the entity's id, and so by SKU.
//!
//! A stock is in [`LIST`], in the list of each level that its available units do not exceed, and in the list of each
//! fragment of its SKU. A search reads the lists of its filters, and checks the stocks that are in all of them.
//!
//! The lists of levels contain each other. So a sale adds a row only if it passes a level, and it never takes a stock
//! out of a list that is being read.

use super::{Levels, sku};
use quorate_entity::Row;
use quorate_runtime::{
    __private::Feature,
    cluster::{Cluster, Listing},
};
use std::collections::BTreeSet;

/// The list of all SKUs.
pub const LIST: &str = "all";
/// Of a level: the SKUs with at most so many available units.
const LOW: &str = "low";
/// Of a text: the SKUs that contain it in lower case.
const FRAGMENT: &str = "fragment";

/// The levels that have a list, with their names.
const LEVELS: [(i64, &str); 8] =
    [(0, "0"), (5, "5"), (10, "10"), (20, "20"), (50, "50"), (100, "100"), (250, "250"), (1000, "1000")];
/// The lengths of fragments, in characters. Short ones find short texts. Only long ones tell serial numbers apart.
const FRAGMENT_CHARS: [usize; 2] = [3, 6];

/// The stocks that a search must check. They include all that match. `text` is in lower case.
pub fn candidates(cluster: &Cluster, available_max: Option<i64>, text: Option<&str>) -> Listing {
    let all = Listing::of(LIST, "");
    if !cluster.supports(Feature::StockLists) {
        return all;
    }
    let level = available_max.and_then(|most| LEVELS.into_iter().find(|(level, _)| most <= *level));
    let fragments = text.map(covering_fragments).unwrap_or_default();
    let mut lists = fragments.into_iter().map(|of| (FRAGMENT, of)).chain(level.map(|(_, name)| (LOW, name.to_owned())));
    let Some((list, of)) = lists.next() else { return all };
    lists.fold(Listing::of(list, of), |listing, (list, of)| listing.and(list, of))
}

pub(super) fn write_rows(levels: &Levels, rows: &mut Vec<Row>) {
    if !levels.listed {
        return;
    }
    rows.push(Row::new(LIST, "", 0));
    let available = levels.available();
    for (_, name) in LEVELS.iter().rev().take_while(|(level, _)| available <= *level) {
        rows.push(Row::new(LOW, *name, 0));
    }
}

pub(super) fn rows_of_id(id: &str) -> Vec<Row> {
    let chars: Vec<char> = sku::of_entity_id(id).to_lowercase().chars().collect();
    let windows = FRAGMENT_CHARS.into_iter().flat_map(|length| chars.windows(length));
    let fragments: BTreeSet<String> = windows.map(String::from_iter).collect();
    fragments.into_iter().map(|fragment| Row::new(FRAGMENT, fragment, 0)).collect()
}

/// A few fragments that together contain the whole text; none if it is too short. The last one comes first, because
/// SKUs usually differ at their ends.
fn covering_fragments(text: &str) -> Vec<String> {
    let chars: Vec<char> = text.chars().collect();
    let Some(length) = FRAGMENT_CHARS.into_iter().rfind(|length| *length <= chars.len()) else { return Vec::new() };
    let whole = |chunk: &[char]| String::from_iter(if chunk.len() == length { chunk } else { &chars[..length] });
    chars.rchunks(length).map(whole).collect()
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;

    fn rows(on_hand: u64) -> Vec<Row> {
        let mut rows = Vec::new();
        write_rows(&Levels { listed: true, on_hand, ..Levels::default() }, &mut rows);
        rows
    }

    #[test]
    fn sale_adds_a_row_only_if_it_passes_a_level() {
        assert_eq!(rows(1001), [Row::new(LIST, "", 0)]);
        for left in 0..2000 {
            let (before, after) = (rows(left + 1), rows(left));
            let passes = LEVELS.iter().any(|(level, _)| level.unsigned_abs() == left);
            assert!(after.starts_with(&before), "{left}");
            assert_eq!(after.len() - before.len(), usize::from(passes), "{left}");
        }
    }

    proptest! {
        #[test]
        fn sku_has_the_rows_of_each_text_in_it(before in "[aÖ /]{0,9}", text in "[aB0!/ÖЯİ杯]{1,20}", after in "[a ~]{0,9}") {
            let rows = rows_of_id(&sku::entity_id(&sku::normal(&format!("{before}{text}{after}"))));
            for fragment in covering_fragments(&text.to_lowercase()) {
                prop_assert!(rows.contains(&Row::new(FRAGMENT, fragment, 0)));
            }
        }
    }
}
