use super::*;
use quorate_entity::InstanceId;

/// Members with these zones, `-` for none, and ids from 1.
fn in_zones(zones: &str) -> Vec<Member> {
    let zones = zones.chars().map(|zone| (zone != '-').then(|| zone.to_string()));
    let unzoned = members(zones.clone().count() as u64);
    zones.zip(unzoned).map(|(zone, member)| Member { zone, ..member }).collect()
}

fn members(count: u64) -> Vec<Member> {
    let member = |n| Member {
        node: NodeId(n),
        name: format!("n{n}"),
        instance: InstanceId(u128::from(n)),
        address: String::new(),
        http: String::new(),
        zone: None,
    };
    (1..=count).map(member).collect()
}

#[test]
fn every_shard_has_distinct_replicas_and_ownership_is_even() {
    for nodes in [1, 2, 3, 5, 7] {
        let placements = plan(&members(nodes), 16, 3);
        assert_eq!(placements.len(), 17, "16 shards and the catalog");
        let mut owned = std::collections::BTreeMap::new();
        for p in &placements[1..] {
            assert_eq!(p.replicas.len() as u64, nodes.min(3));
            assert!(p.replicas.windows(2).all(|w| w[0] < w[1]), "distinct and sorted");
            assert!(p.replicas.contains(&p.preferred));
            *owned.entry(p.preferred).or_insert(0_u32) += 1;
        }
        let (least, most) = (owned.values().min(), owned.values().max());
        assert!(most.unwrap() - least.unwrap() <= 2, "{nodes} nodes: {owned:?}");
    }
}

#[test]
fn the_plan_does_not_depend_on_the_order_of_members() {
    let forward = members(5);
    let mut backward = forward.clone();
    backward.reverse();
    assert_eq!(plan(&forward, 16, 3), plan(&backward, 16, 3));
}

#[test]
fn no_zone_holds_two_replicas_while_another_holds_none() {
    for (zones, replication_factor) in [
        ("aab", 3),
        ("aabbc", 3),
        ("aaabbc", 3),
        ("abcabc", 3),
        ("aabb", 3),
        ("aaaaaab", 3),
        ("aabbccdd", 5),
        ("aa-", 2),
    ] {
        let members = in_zones(zones);
        let zone_of = |node: &NodeId| members[node.0 as usize - 1].zone.clone().unwrap_or_else(|| node.to_string());
        let all: std::collections::BTreeSet<String> = members.iter().map(|member| zone_of(&member.node)).collect();
        for placement in plan(&members, 64, replication_factor) {
            let held: std::collections::BTreeSet<String> = placement.replicas.iter().map(zone_of).collect();
            assert_eq!(held.len(), all.len().min(placement.replicas.len()), "{zones}: {placement:?}");
            assert!(placement.replicas.windows(2).all(|w| w[0] < w[1]), "distinct and sorted: {placement:?}");
        }
    }
}

#[test]
fn zones_hold_alike_and_no_zone_holds_a_majority_where_three_need_not() {
    let held = |zones: &str, placement: &Placement| {
        let mut held = std::collections::BTreeMap::new();
        for zone in zones.chars() {
            held.insert(zone, 0);
        }
        for node in &placement.replicas {
            *held.entry(zones.as_bytes()[node.0 as usize - 1] as char).or_insert(0) += 1;
        }
        held
    };
    for (zones, replication_factor) in [("aaaabbbb", 5), ("aabbcc", 5), ("aaaabbbbcccc", 7)] {
        for placement in &plan(&in_zones(zones), 32, replication_factor)[1..] {
            let held = held(zones, placement);
            assert!(held.values().max().unwrap() - held.values().min().unwrap() <= 1, "{zones}: {held:?}");
        }
    }
    for (zones, voters) in
        [("aaabc", 3), ("aaaabc", 3), ("aabbc", 5), ("abcde", 5), ("aaaab", 5), ("aab", 3), ("aa-b-", 5)]
    {
        let catalog = &plan(&in_zones(zones), 1, 3)[0];
        assert_eq!(catalog.replicas.len(), voters, "{zones}: {catalog:?}");
        let most = held(zones, catalog).into_iter().filter(|(zone, _)| *zone != '-').map(|(_, held)| held).max();
        // With two zones, one of them always has a majority.
        assert!(most <= Some(voters / 2) || ["aaaab", "aab"].contains(&zones), "{zones}: {catalog:?}");
    }
}

#[test]
fn members_without_a_zone_and_members_of_as_many_zones_are_placed_alike() {
    for (zones, count) in [("-------", 7), ("abcdefg", 7), ("a-b-c--", 7)] {
        assert_eq!(
            plan(&in_zones(zones), 32, 3).iter().map(|p| &p.replicas).collect::<Vec<_>>(),
            plan(&members(count), 32, 3).iter().map(|p| &p.replicas).collect::<Vec<_>>()
        );
    }
}

#[test]
fn replicas_that_hashing_spreads_evenly_stay_where_it_puts_them() {
    for placement in &plan(&members(7), 128, 3)[1..] {
        let mut ranked: Vec<NodeId> = (1..=7).map(NodeId).collect();
        ranked.sort_by_key(|node| std::cmp::Reverse(affinity(placement.group, *node)));
        assert!(ranked[..3].iter().all(|node| placement.is_on(*node)), "{placement:?}");
    }
}

#[test]
fn in_zones_of_one_size_each_node_holds_and_owns_about_the_same() {
    let placements = plan(&in_zones("aabbcc"), 128, 3);
    for node in (1..=6).map(NodeId) {
        let held = placements[1..].iter().filter(|p| p.is_on(node)).count();
        let owned = placements[1..].iter().filter(|p| p.preferred == node).count();
        assert!((48..=80).contains(&held), "{node} holds {held} of 128, an even share is 64");
        assert!((20..=22).contains(&owned), "{node} owns {owned} of 128");
    }
}

#[test]
fn a_member_that_joins_takes_replicas_and_moves_few_others() {
    let before = plan(&in_zones("abcabc"), 128, 3);
    let after = plan(&in_zones("abcabca"), 128, 3);
    let moved = before[1..].iter().zip(&after[1..]).map(|(was, is)| {
        let gone = was.replicas.iter().filter(|node| !is.is_on(**node)).count();
        (gone, is.is_on(NodeId(7)))
    });
    let (mut taken, mut others) = (0, 0);
    for (gone, is_on_new) in moved {
        taken += usize::from(is_on_new);
        others += gone - usize::from(is_on_new);
    }
    assert!((25..=60).contains(&taken), "a third of the 128 replicas in its zone would be 43: {taken}");
    assert!(others <= 4, "{others} replicas have moved between the other members");
}

#[test]
fn with_two_shards_per_node_each_owns_two_and_holds_five_to_seven() {
    let unzoned = [6, 9, 15, 24, 40].map(members);
    let zoned = ["abc".repeat(3), "abc".repeat(8), "abcd".repeat(6)].map(|zones| in_zones(&zones));
    for members in unzoned.iter().chain(&zoned) {
        let nodes = u16::try_from(members.len()).expect("few");
        let placements = plan(members, 2 * nodes, 3);
        for Member { node, .. } in members {
            let held = placements[1..].iter().filter(|p| p.is_on(*node)).count();
            let owned = placements[1..].iter().filter(|p| p.preferred == *node).count();
            assert!((5..=7).contains(&held) && owned == 2, "{node} of {nodes} holds {held} and owns {owned}");
        }
        assert!(placements.iter().all(|p| p.is_on(p.preferred)));
    }
}

#[test]
fn with_as_many_shards_as_nodes_each_node_owns_one() {
    for nodes in 1..=24 {
        let placements = plan(&members(nodes.into()), nodes, 3);
        let owners: std::collections::BTreeSet<NodeId> = placements[1..].iter().map(|p| p.preferred).collect();
        assert_eq!(owners.len(), usize::from(nodes), "{placements:?}");
    }
}
