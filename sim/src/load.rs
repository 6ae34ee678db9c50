//! Runs the load of `quorate chaos` in a world, at a slower pace.

use crate::{
    transport::{Routers, urls},
    world::World,
};
use quorate_chaos::load::{self, Load, Options, Workload};
use std::{sync::Arc, time::Instant};

/// The clients are divided evenly between these. The first two are customers.
const WORKLOADS: [Workload; 3] = [Workload::Checkout, Workload::HotSku, Workload::Register];
/// The number of requests decides the real time that a world takes. A customer orders about once in three seconds.
const PAUSE_FACTOR: f64 = 16.0;

/// Starts `customers` customers, and half as many clients of registers. The history's times count from `started`.
pub fn start(world: &Arc<World>, customers: u32, seed: u64, started: Instant) -> Load {
    let clients = customers as usize + customers as usize / 2;
    let options = Options { urls: urls(world), clients, workloads: WORKLOADS.to_vec(), seed, started };
    let load = load::start_with(options, Arc::new(Routers(world.clone())));
    load.set_pause_factor(PAUSE_FACTOR);
    load
}
