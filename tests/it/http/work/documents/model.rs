//! Compares queries with a model that examines every document.

use super::{
    find::{all_pages, declare, put, until_ready},
    *,
};
use rand::{RngExt as _, SeedableRng as _, rngs::StdRng};
use std::collections::BTreeMap;

/// A value of the sorted field: its kind (0 number, 1 time, 2 text, 3 absent), and its rank in that kind.
type Sorted = (u8, i32);

/// The indexed values of a document.
struct Modelled {
    tags: Vec<i32>,
    values: Vec<Sorted>,
}

/// One of the spellings of a value.
fn spelled((kind, rank): Sorted, random: &mut StdRng) -> Value {
    match (kind, random.random_bool(0.5)) {
        (0, true) if rank % 2 == 0 => json!(rank / 2),
        (0, _) => json!(f64::from(rank) / 2.0),
        (1, true) => json!(format!("1969-12-31T23:59:59.{:06}Z", rank + 10)),
        (1, false) => json!(format!("1969-12-31T22:59:59.{:06}-01:00", rank + 10)),
        _ => json!(format!("text{:02}", rank + 10)),
    }
}

fn document(random: &mut StdRng) -> (Value, Modelled) {
    // Some have more entries than an index stores.
    let count: i32 = if random.random_bool(0.05) { 300 } else { random.random_range(0..3) };
    let tags: Vec<i32> = (0..count).map(|at| at + random.random_range(0..3_i32)).collect();
    let count = [0, 1, 1, 1, 2, 3][random.random_range(0..6_usize)];
    let mut values: Vec<Sorted> = (0..count).map(|_| (random.random_range(0..3), random.random_range(-5..6))).collect();
    let lines: Vec<Value> = values.iter().map(|value| json!({"v": spelled(*value, random)})).collect();
    if values.is_empty() {
        values.push((3, 0));
    }
    let lines = if lines.len() == 1 { lines[0].clone() } else { json!(lines) };
    (json!({"tags": tags, "lines": lines}), Modelled { tags, values })
}

/// A query, and the ids of its result.
fn query(documents: &BTreeMap<String, Modelled>, random: &mut StdRng) -> (String, Vec<String>) {
    let mut parameters = vec![format!("limit={}", random.random_range(2..30))];
    let tag = random.random_bool(0.6).then(|| random.random_range(0..4_i32));
    parameters.extend(tag.map(|tag| format!("eq.tags={tag}")));
    let (kind, mut ranks, mut sign) = (random.random_range(0..2_u8), None::<(i32, i32)>, 1_i32);
    if random.random_bool(0.2) {
        let rank = random.random_range(-5..6);
        parameters.push(format!("eq.lines.v={}", spelled((kind, rank), random).to_string().replace('"', "%22")));
        ranks = Some((rank, rank));
    } else {
        for choices in [[("gt", 1), ("gte", 0)], [("lt", -1), ("lte", 0)]] {
            let Some(&(name, offset)) = choices.get(random.random_range(0..4_usize)) else { continue };
            let rank: i32 = random.random_range(-5..6);
            parameters.push(format!("{name}={}", spelled((kind, rank), random).to_string().trim_matches('"')));
            let (first, last) = ranks.unwrap_or((i32::MIN, i32::MAX));
            ranks = Some(if name.starts_with('g') { (rank + offset, last) } else { (first, rank + offset) });
        }
        if random.random_bool(0.7) || parameters.len() == 1 {
            sign = if random.random_bool(0.5) { -1 } else { 1 };
            parameters.push(format!("order={}lines.v", if sign < 0 { "-" } else { "" }));
        }
    }
    let is_asked = |value: &&Sorted| ranks.is_none_or(|(low, high)| value.0 == kind && (low..=high).contains(&value.1));
    let tagged = documents.iter().filter(|(_, document)| tag.is_none_or(|tag| document.tags.contains(&tag)));
    let mut found: Vec<(Sorted, &String)> = tagged
        .filter_map(|(id, document)| {
            Some((document.values.iter().filter(is_asked).map(|(kind, rank)| (*kind, sign * rank)).min()?, id))
        })
        .collect();
    found.sort_unstable();
    (parameters.join("&"), found.into_iter().map(|(_, id)| id.clone()).collect())
}

#[tokio::test(flavor = "multi_thread")]
async fn queries_through_any_node_agree_with_the_model_after_each_write() {
    let (mut shop, mut documents) = (start(3).await, BTreeMap::new());
    let (mut random, mut entries) = (StdRng::seed_from_u64(7), 0);
    for step in 0..220 {
        let id = format!("d{}", random.random_range(0..70));
        if documents.remove(&id).is_some() && random.random_bool(0.3) {
            shop.send("DELETE", &format!("/v1/documents/c/{id}")).await_answer().await.is(200);
        } else {
            let (json, modelled) = document(&mut random);
            put(&shop, &id, json).await;
            documents.insert(id, modelled);
        }
        shop.routers.rotate_left(1);
        if step == 80 {
            declare(&shop, json!([["tags", "lines.v"], ["lines.v"]])).await;
            until_ready(&shop).await;
        }
        if step >= 80 {
            let (query, expected) = query(&documents, &mut random);
            let from = if step % 2 == 0 { "id" } else { "cursor" };
            assert_eq!(all_pages(&shop, &query, from).await, expected, "step {step}: {query}");
            entries += expected.len();
        }
    }
    assert!(entries > 500, "the queries found only {entries} documents");
    shop.stop().await;
}
