//! Commands whose answer waits at the owner until their entity has settled.
