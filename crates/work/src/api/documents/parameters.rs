//! Reads the parameters of a query on documents.

use crate::{
    documents::{
        collections::{
            index::check_field,
            query::{Bounds, COMBINATIONS_MAX, Condition, Query, VALUES_MAX},
            texts::TextRange,
            value::{Kind, Value},
        },
        projection::{PROJECTED_MAX, Projection},
    },
    json::{Unescaped, raw},
};
use quorate_http::{
    extract::{Params, invalid},
    problem::Problem,
};
use std::ops::Bound;
use utoipa::IntoParams;

/// The parameters of a query. OpenAPI cannot describe `eq.<field>` and `in.<field>`.
#[derive(IntoParams)]
#[into_params(parameter_in = Query)]
#[allow(dead_code, reason = "it only describes")]
pub struct QueryParams {
    /// The last field of an index, which sorts the result. With `-` before it, the highest value comes first.
    #[param(min_length = 1, max_length = 129)]
    order: Option<String>,
    /// Only documents whose last field is above this number, RFC 3339 time or text.
    #[param(min_length = 1)]
    gt: Option<String>,
    /// Only documents whose last field is at least this number, RFC 3339 time or text.
    #[param(min_length = 1)]
    gte: Option<String>,
    /// Only documents whose last field is below this number, RFC 3339 time or text.
    #[param(min_length = 1)]
    lt: Option<String>,
    /// Only documents whose last field is at most this number, RFC 3339 time or text.
    #[param(min_length = 1)]
    lte: Option<String>,
    /// Only documents whose last field begins with this text. It cannot be combined with bounds.
    prefix: Option<String>,
    /// Show only these fields of each document, such as `name,to.email`.
    #[param(min_length = 1)]
    fields: Option<String>,
    /// Respond with the number of documents on all pages, and not with a page.
    count: Option<bool>,
}

/// One bound, as it was sent.
struct Limit {
    parameter: &'static str,
    kind: Kind,
    value: Value,
    /// The bytes of a text, without its quotes.
    text: Vec<u8>,
}

/// Takes the parameters of a query; `None` if there are none.
pub fn query(params: &mut Params) -> Result<Option<Query>, Problem> {
    let mut query = Query { last: last_field(params)?, ..Query::default() };
    let equal = params.take_prefixed("eq.", "eq.<field>").into_iter().map(|given| ("eq", given));
    let one_of = params.take_prefixed("in.", "in.<field>").into_iter().map(|given| ("in", given));
    let mut combinations = 1_usize;
    for (operator, (field, text)) in equal.chain(one_of) {
        let wrong = |detail: String| invalid(&format!("{operator}.{field}"), detail);
        check_field(&field).map_err(wrong)?;
        let values = if operator == "eq" { one_value(&text) } else { values(&text) }.map_err(wrong)?;
        combinations *= values.len().max(1);
        if combinations > COMBINATIONS_MAX {
            return Err(wrong(format!("the values of all fields may have at most {COMBINATIONS_MAX} combinations")));
        }
        if query.equal.insert(field.clone(), values).is_some() {
            return Err(wrong("the field was given more than once".to_owned()));
        }
    }
    if let Some(order) = params.take("order")? {
        add_order(&mut query, &order)?;
    }
    Ok((!query.equal.is_empty() || query.order.is_some() || query.last.is_some()).then_some(query))
}

/// Takes `fields`.
pub fn projection(params: &mut Params) -> Result<Option<Projection>, Problem> {
    let Some(fields) = params.take("fields")? else { return Ok(None) };
    if fields.split(',').count() > PROJECTED_MAX {
        return Err(invalid("fields", format!("must name at most {PROJECTED_MAX} fields")));
    }
    let mut projection = Projection::default();
    for field in fields.split(',').map(str::trim) {
        check_field(field).map_err(|rule| invalid("fields", rule))?;
        projection.add(field);
    }
    Ok(Some(projection))
}

fn add_order(query: &mut Query, order: &str) -> Result<(), Problem> {
    let field = order.strip_prefix('-').unwrap_or(order);
    check_field(field).map_err(|rule| invalid("order", rule))?;
    match query.equal.get(field).map(Vec::len) {
        Some(_) if query.last.is_some() => {
            return Err(invalid("order", format!("`{field}` cannot have both a value and a prefix or bounds")));
        }
        // A single value leaves nothing to sort.
        Some(1) => return Ok(()),
        Some(_) => query.last = query.equal.remove(field).map(Condition::OneOf),
        None => {}
    }
    (query.order, query.descending) = (Some(field.to_owned()), order.starts_with('-'));
    Ok(())
}

fn one_value(text: &str) -> Result<Vec<Value>, String> {
    let value = Value::of_parameter(text).ok_or("must be no object and no array; `in.<field>` takes several values")?;
    Ok(vec![value])
}

fn values(text: &str) -> Result<Vec<Value>, String> {
    let elements = raw::elements(text).map_err(|_| r#"must be a JSON array, such as ["open","paid"]"#)?;
    if elements.len() > VALUES_MAX {
        return Err(format!("has {} values; the limit is {VALUES_MAX}", elements.len()));
    }
    let values: Option<Vec<Value>> = elements.into_iter().map(Value::of_json).collect();
    let mut values = values.ok_or("must contain no object and no array")?;
    values.sort_unstable();
    values.dedup();
    Ok(values)
}

/// Takes `prefix` and the bounds.
fn last_field(params: &mut Params) -> Result<Option<Condition>, Problem> {
    let (low, high) = (bound(params, "gt", "gte")?, bound(params, "lt", "lte")?);
    let given: Vec<&Limit> = [&low, &high].into_iter().filter_map(limit_of).collect();
    let kind = match (params.take("prefix")?, &given[..]) {
        (prefix, []) => return Ok(prefix.map(|prefix| Condition::Texts(TextRange::of_prefix(&prefix)))),
        (Some(_), [first, ..]) => return Err(invalid(first.parameter, "cannot be combined with `prefix`")),
        (None, [low, high]) if low.kind != high.kind => {
            return Err(invalid(high.parameter, "both bounds must be numbers, or both times, or both texts"));
        }
        (None, [first, ..]) => first.kind,
    };
    Ok(Some(match kind {
        Kind::Text => Condition::Texts(TextRange { low: low.map(|low| low.text), high: high.map(|high| high.text) }),
        _ => Condition::Between(Bounds { kind, low: low.map(|low| low.value), high: high.map(|high| high.value) }),
    }))
}

fn bound(params: &mut Params, excluding: &'static str, including: &'static str) -> Result<Bound<Limit>, Problem> {
    match (params.take(excluding)?, params.take(including)?) {
        (None, None) => Ok(Bound::Unbounded),
        (Some(text), None) => limit(excluding, &text).map(Bound::Excluded),
        (None, Some(text)) => limit(including, &text).map(Bound::Included),
        (Some(_), Some(_)) => Err(invalid(excluding, format!("cannot be combined with `{including}`"))),
    }
}

fn limit(parameter: &'static str, given: &str) -> Result<Limit, Problem> {
    let with_plus = given.rsplit_once(' ').and_then(|(local, zone)| Value::of_parameter(&format!("{local}+{zone}")));
    if with_plus.is_some_and(|value| value.is(Kind::Time)) {
        return Err(invalid(parameter, "is a time that has lost the `+` of its offset; in a URL `+` is %2B"));
    }
    let with_kind =
        |value: Value| Some(([Kind::Number, Kind::Time, Kind::Text].into_iter().find(|kind| value.is(*kind))?, value));
    let found = Value::of_parameter(given).filter(|_| !given.is_empty()).and_then(with_kind);
    let (kind, value) = found.ok_or_else(|| {
        invalid(parameter, "must be a number, an RFC 3339 time or a text; quotes make any value a text")
    })?;
    let text = serde_json::from_str::<Unescaped>(given).map_or_else(|_| given.into(), |text| text.0);
    Ok(Limit { parameter, kind, value, text })
}

fn limit_of(bound: &Bound<Limit>) -> Option<&Limit> {
    match bound {
        Bound::Included(limit) | Bound::Excluded(limit) => Some(limit),
        Bound::Unbounded => None,
    }
}
