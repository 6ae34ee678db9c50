mod all_actors;

pub use crate::owner::hosted::{Hosted, HostedType, Hosting, Lease, Typed};
pub use all_actors::AllActors;
