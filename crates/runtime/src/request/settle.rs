//! Requests that wait at an owner until an entity has settled.
