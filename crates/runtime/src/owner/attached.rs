//! [`Attached`]: the state that a higher part keeps for a node, a replica or a session.

use parking_lot::Mutex;
use std::{any::Any, sync::Arc};

/// At most one value of each type. The values end with their holder.
#[derive(Default)]
pub struct Attached(Mutex<Vec<Value>>);

type Value = Arc<dyn Any + Send + Sync>;

impl Attached {
    pub fn get<T: Any + Send + Sync>(&self) -> Option<Arc<T>> {
        find(&self.0.lock())
    }

    /// Returns the attached value. Attaches the result of `make` first if there is none.
    pub fn get_or<T: Any + Send + Sync>(&self, make: impl FnOnce() -> T) -> Arc<T> {
        let mut values = self.0.lock();
        find(&values).unwrap_or_else(|| {
            let value = Arc::new(make());
            values.push(value.clone());
            value
        })
    }
}

fn find<T: Any + Send + Sync>(values: &[Value]) -> Option<Arc<T>> {
    values.iter().find(|value| value.is::<T>())?.clone().downcast().ok()
}
