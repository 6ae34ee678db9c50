//! Counts the rows that a parent's scan will find.
//!
//! It reads the keys once, from a pin. The applied state counts the rows that clients add ahead of the scan afterwards.
//!
//! The store has no numbers of rows for each kind. Samples would be far off, because entities differ in their numbers
//! of rows.

use crate::replica::{
    applied::AppliedState,
    rows::{overlay::Overlay, scan::Scan},
};
use quorate_storage::Error;

pub struct RowCount {
    rows: Overlay,
    /// The place in each range that is not counted yet, and the end of that range.
    ranges: Vec<(Scan, Vec<u8>)>,
    counted: i64,
}

impl RowCount {
    /// `None` if the parent has no rows left to scan.
    pub fn of(state: &mut AppliedState) -> Result<Option<Self>, Error> {
        let position = state.moving.outflow().map(|outflow| outflow.position.clone());
        let Some(position) = position.filter(|position| !position.is_catching_up()) else { return Ok(None) };
        state.settle()?;
        let ranges = position.ranges_ahead().into_iter().map(|range| (Scan::from(&range.start), range.end)).collect();
        let counted = position.rows.cast_signed() - state.overlay.rows_added();
        Ok(Some(Self { rows: state.overlay.pin(), ranges, counted }))
    }

    /// Counts some rows. After the last ones, returns the total minus [`Overlay::rows_added`], which stays the same.
    pub fn step(&mut self) -> Result<Option<i64>, Error> {
        let Some((scan, end)) = self.ranges.last_mut() else { return Ok(Some(self.counted)) };
        let found = scan.step(|start, limit| self.rows.scan_as_stored(start, end, limit))?;
        self.counted += found.len() as i64;
        if found.is_empty() {
            self.ranges.pop();
        }
        Ok(None)
    }
}
