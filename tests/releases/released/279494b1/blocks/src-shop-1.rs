use quorate::{prelude::*, shop::gateway::Sandbox};

let configured = Cluster::in_memory(1).app(Shop::new());
let with_own_gateway = Cluster::in_memory(1).app(Shop::new().gateway(Sandbox));
