mod replicas;

pub use replicas::{RefillError, Replicas};
