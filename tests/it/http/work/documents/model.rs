//! Compares all kinds of queries with a plain filter that examines every document.

use super::{
    find::{all_pages, count, declare, put, until_ready},
    *,
};
use futures::future::{join, join_all};
use quorate_client::node::segment;
use rand::{RngExt as _, SeedableRng as _, rngs::StdRng, seq::IndexedRandom as _};
use std::collections::BTreeMap;

const NUMBER: u8 = 0;
const TIME: u8 = 1;
const TEXT: u8 = 2;
const ABSENT: u8 = 3;
/// Sorted. `~` stands for 95 bytes, so an index keeps the same beginning of `~a` and of the four texts after it.
const TEXTS: [&str; 14] =
    ["", "1969", "1969-12-31", "a", "a b", "ab", "b", "~", "~a", "~a ", "~ab", "~ab~", "~aé", "é"];
/// Further prefixes and bounds.
const PARTS: [&str; 7] = ["19", "1969-12-31T23", "1970-01-01", "1970-01-01T00:59:59.00001", "~aa", "~abc", "z"];

type Documents = BTreeMap<String, Modelled>;

/// A value of the sorted field: its kind, its rank in that kind, and one of its spellings.
#[derive(Clone)]
struct Sorted {
    kind: u8,
    rank: i32,
    json: Value,
}

/// A document, and its indexed values.
#[derive(Clone)]
struct Modelled {
    json: Value,
    tags: Vec<i32>,
    values: Vec<Sorted>,
}

/// The parameters of a query, and their meaning.
#[derive(Default)]
struct Query {
    parameters: Vec<String>,
    tags: Option<Vec<i32>>,
    conditions: Vec<Condition>,
    /// 1 or -1 for the direction of the sorted field; 0 if the ids alone sort the result.
    sign: i32,
}

type Condition = Box<dyn Fn(&Sorted) -> bool>;

impl Sorted {
    fn random(kind: u8, random: &mut StdRng) -> Self {
        let rank: i32 = random.random_range(0..TEXTS.len() as i32);
        let json = match (kind, random.random_bool(0.5)) {
            (NUMBER, true) if rank % 2 == 1 => json!((rank - 5) / 2),
            (NUMBER, _) => json!(f64::from(rank - 5) / 2.0),
            (TIME, true) => json!(format!("1969-12-31T23:59:59.{:06}Z", rank + 5)),
            (TIME, false) => json!(format!("1970-01-01T00:59:59.{:06}+01:00", rank + 5)),
            _ => json!(expanded(TEXTS[rank as usize])),
        };
        Self { kind, rank, json }
    }
}

impl Modelled {
    fn random(random: &mut StdRng) -> Self {
        // Some have more entries than an index stores.
        let count: i32 = if random.random_bool(0.05) { 300 } else { random.random_range(0..3) };
        let tags: Vec<i32> = (0..count).map(|at| at + random.random_range(0..3_i32)).collect();
        let count = [0, 1, 1, 1, 2, 3][random.random_range(0..6_usize)];
        let mut values: Vec<Sorted> = (0..count).map(|_| Sorted::random(random.random_range(0..3), random)).collect();
        let lines: Vec<Value> = values.iter().map(|value| json!({"v": value.json, "other": 0})).collect();
        if values.is_empty() {
            values.push(Sorted { kind: ABSENT, rank: 0, json: Value::Null });
        }
        let lines = if lines.len() == 1 { lines[0].clone() } else { json!(lines) };
        Self { json: json!({"tags": tags, "lines": lines}), tags, values }
    }

    /// The document with only the field `lines.v`.
    fn projected(&self) -> Value {
        match &self.values[..] {
            [Sorted { kind: ABSENT, .. }] => json!({}),
            [only] => json!({"lines": {"v": only.json}}),
            all => json!({"lines": all.iter().map(|value| json!({"v": value.json})).collect::<Vec<_>>()}),
        }
    }
}

impl Query {
    fn random(random: &mut StdRng) -> Self {
        let mut query = Self { sign: 1, ..Self::default() };
        if random.random_bool(0.6) {
            let tags: Vec<i32> = (0..random.random_range(1..4)).map(|_| random.random_range(0..5)).collect();
            query.add_values("tags", &tags.iter().map(|tag| json!(tag)).collect::<Vec<_>>());
            query.tags = Some(tags);
        }
        match random.random_range(0..6) {
            0 => query.add_one_of(random),
            1 => query.add_prefix(random),
            2 | 3 => query.add_text_bounds(random),
            _ => query.add_bounds(random),
        }
        if random.random_bool(0.6) || query.parameters.is_empty() {
            query.sign = if random.random_bool(0.5) { -1 } else { 1 };
            query.add("order", if query.sign < 0 { "-lines.v" } else { "lines.v" });
        }
        query
    }

    fn add(&mut self, name: &str, value: &str) {
        self.parameters.push(format!("{name}={}", segment(value)));
    }

    fn add_values(&mut self, field: &str, values: &[Value]) {
        match values {
            [only] => self.add(&format!("eq.{field}"), &only.to_string()),
            _ => self.add(&format!("in.{field}"), &json!(values).to_string()),
        }
    }

    fn add_one_of(&mut self, random: &mut StdRng) {
        let count = [1, 2, 6][random.random_range(0..3_usize)];
        let wanted: Vec<Sorted> = (0..count).map(|_| Sorted::random(random.random_range(0..3), random)).collect();
        self.add_values("lines.v", &wanted.iter().map(|value| value.json.clone()).collect::<Vec<_>>());
        let is_wanted = move |value: &Sorted| wanted.iter().any(|one| (one.kind, one.rank) == (value.kind, value.rank));
        self.conditions.push(Box::new(is_wanted));
        self.sign = 0;
    }

    fn add_prefix(&mut self, random: &mut StdRng) {
        let prefix = any_text(random);
        self.add("prefix", &prefix);
        self.conditions.push(Box::new(move |value| value.json.as_str().is_some_and(|text| text.starts_with(&prefix))));
    }

    fn add_text_bounds(&mut self, random: &mut StdRng) {
        for name in bound_names(random) {
            let bound = any_text(random);
            self.add(name, &json!(bound).to_string());
            self.conditions
                .push(Box::new(move |value| value.json.as_str().is_some_and(|text| holds(name, text, &bound))));
        }
    }

    fn add_bounds(&mut self, random: &mut StdRng) {
        let kind = random.random_range(NUMBER..TEXT);
        for name in bound_names(random) {
            let bound = Sorted::random(kind, random);
            self.add(name, bound.json.to_string().trim_matches('"'));
            self.conditions.push(Box::new(move |value| value.kind == kind && holds(name, &value.rank, &bound.rank)));
        }
    }

    /// The place of a document in the result, before its id; `None` if it does not match.
    fn place(&self, document: &Modelled) -> Option<(u8, i32)> {
        let has_tag = self.tags.as_ref().is_none_or(|tags| tags.iter().any(|tag| document.tags.contains(tag)));
        let values = document.values.iter().filter(|value| has_tag && self.conditions.iter().all(|holds| holds(value)));
        values.map(|value| if self.sign == 0 { (0, 0) } else { (value.kind, self.sign * value.rank) }).min()
    }

    fn filter(&self, documents: &Documents) -> Vec<String> {
        let mut found: Vec<_> = documents.iter().filter_map(|(id, one)| Some((self.place(one)?, id.clone()))).collect();
        found.sort_unstable();
        found.into_iter().map(|(_, id)| id).collect()
    }

    fn text(&self, random: &mut StdRng) -> String {
        format!("{}&limit={}", self.parameters.join("&"), random.random_range(1..30))
    }
}

fn expanded(text: &str) -> String {
    text.replace('~', &"x".repeat(95))
}

fn any_text(random: &mut StdRng) -> String {
    expanded([&TEXTS[..], &PARTS].concat().choose(random).expect("there are texts"))
}

fn bound_names(random: &mut StdRng) -> Vec<&'static str> {
    [["gt", "gte"], ["lt", "lte"]]
        .iter()
        .filter_map(|names| names.get(random.random_range(0..3_usize)).copied())
        .collect()
}

fn holds<T: Ord + ?Sized>(bound_name: &str, value: &T, bound: &T) -> bool {
    match bound_name {
        "gt" => value > bound,
        "gte" => value >= bound,
        "lt" => value < bound,
        _ => value <= bound,
    }
}

/// Chooses a document, and stores or deletes it in the model. `None` deletes it.
fn change(documents: &mut Documents, random: &mut StdRng) -> (String, Option<Value>) {
    let id = format!("d{}", random.random_range(0..70));
    if documents.remove(&id).is_some() && random.random_bool(0.3) {
        return (id, None);
    }
    let document = documents.entry(id.clone()).or_insert(Modelled::random(random));
    (id, Some(document.json.clone()))
}

async fn write(shop: &Shop, (id, json): &(String, Option<Value>)) {
    match json {
        Some(json) => put(shop, id, json.clone()).await,
        None => _ = shop.send("DELETE", &format!("/v1/documents/c/{id}")).await_answer().await.is(200),
    }
}

/// Three nodes with documents that are older than their indexes.
async fn start_with_documents(random: &mut StdRng) -> (Shop, Documents) {
    let shop = start(3).await;
    let documents: Documents = (0..55).map(|number| (format!("d{number}"), Modelled::random(random))).collect();
    join_all(documents.iter().map(|(id, document)| put(&shop, id, document.json.clone()))).await;
    declare(&shop, json!([["tags", "lines.v"], ["lines.v"]])).await;
    until_ready(&shop).await;
    (shop, documents)
}

#[tokio::test(flavor = "multi_thread")]
async fn queries_through_any_node_agree_with_the_model_after_each_write() {
    let (random, mut entries) = (&mut StdRng::seed_from_u64(7), 0);
    let (mut shop, mut documents) = start_with_documents(random).await;
    for step in 0..160 {
        write(&shop, &change(&mut documents, random)).await;
        shop.routers.rotate_left(1);
        let query = Query::random(random);
        let (text, expected) = (query.text(random), query.filter(&documents));
        let from = if step % 2 == 0 { "id" } else { "cursor" };
        assert_eq!(all_pages(&shop, &text, from).await, expected, "step {step}: {text}");
        assert_eq!(count(&shop, &text).await, expected.len(), "step {step}: {text}");
        if step % 4 == 0 {
            let page = shop.get(&format!("/v1/documents/c?{text}&fields=lines.v")).await_answer().await.is(200).body;
            for (entry, id) in page["data"].as_array().expect("a list").iter().zip(&expected) {
                assert_eq!(entry["document"], documents[id].projected(), "step {step}: {text}");
            }
        }
        entries += expected.len();
    }
    assert!(entries > 1000, "the queries found only {entries} documents");
    shop.stop().await;
}

/// A document that changes may be seen in either state. All others must be exactly as in the model.
#[tokio::test(flavor = "multi_thread")]
async fn queries_agree_with_the_model_while_documents_are_written() {
    let (random, mut entries) = (&mut StdRng::seed_from_u64(11), 0);
    let (mut shop, mut documents) = start_with_documents(random).await;
    for step in 0..50 {
        shop.routers.rotate_left(1);
        let (before, mut changes) = (documents.clone(), BTreeMap::new());
        changes.extend((0..8).map(|_| change(&mut documents, random)));
        changes.retain(|id, json| json.is_some() || before.contains_key(id));
        let query = Query::random(random);
        let text = query.text(random);
        let writes = async {
            for change in changes.clone() {
                write(&shop, &change).await;
            }
        };
        let ((), (mut found, counted)) =
            join(writes, join(all_pages(&shop, &text, "cursor"), count(&shop, &text))).await;

        let (old, new) = (query.filter(&before), query.filter(&documents));
        assert!(found.iter().all(|id| old.contains(id) || new.contains(id)), "step {step}: {text}: {found:?}");
        let throughout = old.iter().filter(|id| new.contains(id)).count();
        assert!((throughout..=old.len() + new.len() - throughout).contains(&counted), "step {step}: {text}: {counted}");
        let place = |documents: &Documents, id: &String| documents.get(id).and_then(|one| query.place(one));
        let stays = |id: &String| place(&before, id) == place(&documents, id);
        found.retain(stays);
        assert_eq!(found, old.into_iter().filter(stays).collect::<Vec<_>>(), "step {step}: {text}");
        entries += found.len();
    }
    assert!(entries > 250, "the queries found only {entries} documents");
    shop.stop().await;
}
