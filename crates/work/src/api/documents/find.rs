//! The queries of `GET /v1/documents/{collection}`.

use super::{DocumentView, names, parameters::Conditions};
use crate::documents::{
    Document, State,
    collections::{
        builder,
        counter::{self, Count},
        declaration::Declaration,
        field::{Entry, all_shown},
        finder::{self, Found, OVERSIZED_BYTES_MAX, OVERSIZED_MAX, Refused, Search},
        index::ENTRIES_MAX,
        place::{CURSOR_MARK, Cursor, Place, Start},
        query::Plan,
        sorter::{self, GROUP_BYTES_MAX, GROUP_MAX},
        value::SORTED_BYTES_MAX,
    },
    id_of,
};
use quorate_entity::EntityKey;
use quorate_http::{
    Api,
    extract::invalid,
    lists::{Asked, no_place},
    problem::{Code, Problem},
    reply::List,
    resource::Shown,
};
use quorate_runtime::{
    __private::Feature,
    cluster::{Consistency, Unavailable},
};
use serde_json::json;

/// A page of the result, from the first fitting index that is ready.
pub async fn page(
    api: &Api,
    collection: &str,
    query: &Conditions,
    asked: &Asked,
) -> Result<List<DocumentView>, Problem> {
    with_plans(api, collection, query, |plans| search(api, collection, plans, asked)).await
}

/// The number of documents in the result; without a query, in the collection.
pub async fn count(api: &Api, collection: &str, query: Option<&Conditions>) -> Result<u64, Problem> {
    match query {
        Some(query) => with_plans(api, collection, query, |plans| count_first_ready(api, collection, plans)).await,
        None => count_by(api, collection, None).await,
    }
}

/// Calls `run` with the plans for all declared indexes that fit.
async fn with_plans<T, Run: Future<Output = Result<T, Problem>>>(
    api: &Api,
    collection: &str,
    query: &Conditions,
    run: impl Fn(Vec<Plan>) -> Run,
) -> Result<T, Problem> {
    let declared = api.cluster.entity::<Declaration>(collection).state(Consistency::Linearizable).await?;
    let attempt = || Box::pin(async { run(names::plans(api, collection, query, &declared.state).await?).await });
    let first = attempt().await;
    // A shard may not know the index yet, for example just after a restore. A small one is ready when it is announced.
    if first.as_ref().is_err_and(|problem| problem.code == Code::IndexBuilding)
        && builder::announce(&api.cluster, collection, &declared.state, declared.version).await.is_ok()
    {
        return attempt().await;
    }
    first
}

async fn count_first_ready(api: &Api, collection: &str, plans: Vec<Plan>) -> Result<u64, Problem> {
    let mut building = None;
    for plan in plans {
        match count_by(api, collection, Some(plan)).await {
            Err(problem) if problem.code == Code::IndexBuilding => building = building.or(Some(problem)),
            counted => return counted,
        }
    }
    Err(building.expect("a query has at least one plan"))
}

async fn count_by(api: &Api, collection: &str, plan: Option<Plan>) -> Result<u64, Problem> {
    let count = Count { collection: collection.to_owned(), plan };
    let counted = counter::count(&api.cluster, &count, api.options.write_timeout).await;
    counted.map_err(|refused| of_refusal(collection, count.plan.as_ref().map_or(&[], |plan| &plan.fields), refused))
}

async fn search(api: &Api, collection: &str, plans: Vec<Plan>, asked: &Asked) -> Result<List<DocumentView>, Problem> {
    let mut building = None;
    for plan in &plans {
        let Some(start) = start(api, collection, plan, asked).await? else { continue };
        match Box::pin(read(api, collection, plan, start, asked)).await {
            Ok(page) => return Ok(page),
            Err(sorter::Error::Refused(Refused::Building)) => building = building.or(Some(plan)),
            Err(sorter::Error::Refused(refused)) => return Err(of_refusal(collection, &plan.fields, refused)),
            Err(sorter::Error::LargeGroup(id)) => return Err(large_group(&plan.fields, &id)),
        }
    }
    Err(match building {
        Some(plan) => of_refusal(collection, &plan.fields, Refused::Building),
        None => invalid(
            "starting_after",
            "has no place in this result; send the `cursor` of the last document, which stays valid after its deletion",
        ),
    })
}

/// Reads a page from one index.
async fn read(
    api: &Api,
    collection: &str,
    plan: &Plan,
    start: Start,
    asked: &Asked,
) -> Result<List<DocumentView>, sorter::Error> {
    let Asked { limit, consistency, .. } = *asked;
    let search = Search {
        collection: collection.to_owned(),
        plan: plan.clone(),
        from: start.key,
        until: None,
        limit,
        consistency,
    };
    // A node of 0.1.5 cannot continue after the cursor of a whole value. So the order of the index holds beside one.
    let sorts_whole_values = api.cluster.supports(Feature::EntryFields);
    let part = if sorts_whole_values {
        sorter::find(&api.cluster, search, &start.whole, api.options.write_timeout).await?
    } else {
        finder::find(&api.cluster, search, api.options.write_timeout).await.map_err(sorter::Error::Refused)?
    };
    let view = |Found { position, id, version, state }: Found| {
        let place = Place { whole: position, ..plan.place(Entry { key: &id, state: &state })? };
        Some(DocumentView { cursor: Some(place.cursor(plan, id_of(&id))), ..Document::view(&id, &state, version)? })
    };
    Ok(List { has_more: part.rest.is_some(), data: part.found.into_iter().filter_map(view).collect() })
}

/// The beginning of the page after `starting_after`; `None` if that has no place in this index.
async fn start(api: &Api, collection: &str, plan: &Plan, asked: &Asked) -> Result<Option<Start>, Problem> {
    let Some(last) = &asked.starting_after else { return Ok(Some(Start::default())) };
    if !last.contains(CURSOR_MARK) {
        let key = format!("{collection}:{last}");
        EntityKey::check_id(&key).map_err(|_| no_place(last, "document"))?;
        let mut place = present_place(api, plan, &key).await?;
        if !api.cluster.supports(Feature::EntryFields) {
            place = place.map(|place| Place { whole: place.key.clone(), ..place });
        }
        return Ok(place.map(|place| place.next()));
    }
    let Some(Cursor { start, cut }) = Cursor::read(plan, last) else { return Ok(None) };
    let Some(cut) = cut else { return Ok(Some(start)) };
    let place = present_place(api, plan, &format!("{collection}:{}", cut.id)).await?;
    Ok(Some(place.filter(|place| cut.is_at(place)).map_or(start, |place| place.next())))
}

/// The place of the document with this entity; `None` if that depends on a document that is absent.
async fn present_place(api: &Api, plan: &Plan, key: &str) -> Result<Option<Place>, Problem> {
    if plan.is_sorted_by_id() {
        return Ok(plan.place(Entry { key, state: &State::default() }));
    }
    let state = api.cluster.entity::<Document>(key).state(Consistency::Linearizable).await?.state;
    Ok(plan.place(Entry { key, state: &state }).filter(|_| state.json.is_some()))
}

/// `fields` has the stored names of the index.
pub fn of_refusal(collection: &str, fields: &[String], refused: Refused) -> Problem {
    match refused {
        Refused::Building => {
            let index = json!(all_shown(fields));
            let detail = format!("the index {index} of `{collection}` is being built");
            Problem::new(Code::IndexBuilding, detail).with("index", index)
        }
        Refused::Oversized(id) => oversized(fields, &id),
        Refused::Unavailable(unavailable) => of_read(unavailable),
    }
}

fn oversized(fields: &[String], id: &str) -> Problem {
    let (index, mebibytes) = (json!(all_shown(fields)), OVERSIZED_BYTES_MAX >> 20);
    let document = id_of(id);
    let detail = format!(
        "too many documents have more than {ENTRIES_MAX} entries in the index {index}, for example `{document}`: the \
         limit is {OVERSIZED_MAX} such documents and {mebibytes} MiB in each shard; shorten their arrays"
    );
    Problem::new(Code::Conflict, detail).with("index", index)
}

fn large_group(fields: &[String], id: &str) -> Problem {
    let index = json!(all_shown(fields));
    let detail = format!(
        "too many values in the index {index} begin with the same {SORTED_BYTES_MAX} bytes as that of `{}`: a query sorts \
         up to {GROUP_MAX} such documents and {} MiB; index a field without the common beginning",
        id_of(id),
        GROUP_BYTES_MAX >> 20
    );
    Problem::new(Code::Conflict, detail).with("index", index)
}

/// A request to a service has an unknown outcome if its owner does not answer. A read has changed nothing.
pub fn of_read(unavailable: Unavailable) -> Problem {
    match unavailable {
        Unavailable::OutcomeUnknown { shard } => Unavailable::NoQuorum { shard }.into(),
        other => other.into(),
    }
}
