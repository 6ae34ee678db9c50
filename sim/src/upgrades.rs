//! In some worlds, the founders begin with the protocol of the last release, and each restart upgrades a node.

use crate::world::{World, address, name};
use quorate_net::transport::{PROTOCOLS, memory::Network};

pub fn begin(network: &Network, founders: usize, seed: u64) {
    // A single node is the target of a restore, and must read the newest format.
    if founders == 1 {
        return;
    }
    // A single old founder is upgraded in most worlds, and all founders only in some.
    let old_founders = match seed % 4 {
        0 => founders,
        1 => 1,
        _ => 0,
    };
    for machine in 0..old_founders {
        network.set_next_protocol(&address(machine), *PROTOCOLS.start());
    }
}

/// Each member must use the newest version that all speak, and must refuse the older one once the catalog says so.
pub fn check(world: &World) -> Vec<String> {
    let members = world.members();
    let accepted = |machine: usize| world.network.protocols_of(&address(machine));
    let common = members.iter().filter_map(|machine| accepted(*machine)).map(|versions| *versions.end()).min();
    let mut found = Vec::new();
    for machine in members {
        let used = world.node(machine).map(|up| up.cluster.common_protocol());
        let oldest = accepted(machine).map(|versions| *versions.start());
        if used != common || oldest != common {
            let node = name(machine);
            found
                .push(format!("WRONG PROTOCOL: {node} uses {used:?} and accepts {oldest:?}, but all speak {common:?}"));
        }
    }
    found
}
