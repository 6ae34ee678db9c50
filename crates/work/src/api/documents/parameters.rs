//! Reads the parameters of a query on documents.

use crate::{
    documents::{
        collections::{
            field::{check_name, check_path},
            query::{Bounds, COMBINATIONS_MAX, Condition, Query, VALUES_MAX},
            texts::TextRange,
            value::{Kind, Precision, SORTED_BYTES_MAX, Value},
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
    /// `prefix` and the bounds apply to this field.
    #[param(min_length = 1, max_length = 129)]
    order: Option<String>,
    /// Only documents whose sorted field is above this number, RFC 3339 time or text.
    #[param(min_length = 1)]
    gt: Option<String>,
    /// Only documents whose sorted field is at least this number, RFC 3339 time or text.
    #[param(min_length = 1)]
    gte: Option<String>,
    /// Only documents whose sorted field is below this number, RFC 3339 time or text.
    #[param(min_length = 1)]
    lt: Option<String>,
    /// Only documents whose sorted field is at most this number, RFC 3339 time or text.
    #[param(min_length = 1)]
    lte: Option<String>,
    /// Only documents whose sorted field begins with this text. It cannot be combined with bounds.
    prefix: Option<String>,
    /// Show only these fields of each document, such as `name,to.email`.
    #[param(min_length = 1)]
    fields: Option<String>,
    /// Respond with the number of documents on all pages, and not with a page.
    count: Option<bool>,
}

/// The parameters of a query, as they were sent. The meaning of a value depends on its field.
#[derive(Clone)]
pub struct Conditions {
    equal: Vec<Equal>,
    pub order: Option<String>,
    prefix: Option<String>,
    low: Bound<Limit>,
    high: Bound<Limit>,
}

/// One `eq.<field>` or `in.<field>`.
#[derive(Clone)]
struct Equal {
    operator: &'static str,
    field: String,
    given: String,
}

/// One bound.
#[derive(Clone)]
struct Limit {
    parameter: &'static str,
    given: String,
}

impl Conditions {
    /// `None` if the request has no parameter of a query.
    pub fn take(params: &mut Params) -> Result<Option<Self>, Problem> {
        let mut equal = Vec::new();
        for (operator, prefix, pattern) in [("eq", "eq.", "eq.<field>"), ("in", "in.", "in.<field>")] {
            let taken = params.take_prefixed(prefix, pattern).into_iter();
            equal.extend(taken.map(|(field, given)| Equal { operator, field, given }));
        }
        let conditions = Self {
            equal,
            order: params.take("order")?,
            prefix: params.take("prefix")?,
            low: bound(params, "gt", "gte")?,
            high: bound(params, "lt", "lte")?,
        };
        let is_query = !conditions.equal.is_empty() || conditions.order.is_some() || conditions.has_unnamed_field();
        Ok(is_query.then_some(conditions))
    }

    /// True if the query has a prefix or a bound, and no `order` that names its field.
    pub fn has_unnamed_field(&self) -> bool {
        self.order.is_none() && (self.prefix.is_some() || !self.limits().is_empty())
    }

    /// The parameter that names this field.
    pub fn parameter_of(&self, field: &str) -> Option<String> {
        let equal = self.equal.iter().find(|equal| equal.field == field).map(Equal::parameter);
        equal.or_else(|| (self.sorted_field() == Some(field)).then(|| "order".to_owned()))
    }

    /// Reads the values. Those of the fields in `id_names` are ids, and therefore texts.
    pub fn query(&self, id_names: &[String]) -> Result<Query, Problem> {
        let is_id = |field: &str| id_names.iter().any(|name| name == field);
        let mut query = Query { last: self.last_field(self.sorted_field().is_some_and(is_id))?, ..Query::default() };
        let mut combinations = 1_usize;
        for equal in &self.equal {
            let wrong = |detail: String| invalid(&equal.parameter(), detail);
            check_name(&equal.field).map_err(wrong)?;
            let values = equal.values(is_id(&equal.field)).map_err(wrong)?;
            combinations *= values.len().max(1);
            if combinations > COMBINATIONS_MAX {
                return Err(wrong(format!(
                    "the values of all fields may have at most {COMBINATIONS_MAX} combinations"
                )));
            }
            if query.equal.insert(equal.field.clone(), values).is_some() {
                return Err(wrong("the field was given more than once".to_owned()));
            }
        }
        if let Some(order) = &self.order {
            add_order(&mut query, order)?;
        }
        Ok(query)
    }

    fn sorted_field(&self) -> Option<&str> {
        self.order.as_deref().map(|order| order.strip_prefix('-').unwrap_or(order))
    }

    fn limits(&self) -> Vec<&Limit> {
        let given = [&self.low, &self.high].into_iter().filter_map(|bound| match bound {
            Bound::Included(limit) | Bound::Excluded(limit) => Some(limit),
            Bound::Unbounded => None,
        });
        given.collect()
    }

    /// Reads `prefix` and the bounds.
    fn last_field(&self, is_id: bool) -> Result<Option<Condition>, Problem> {
        let kind = match (&self.prefix, &self.limits()[..]) {
            (prefix, []) => return Ok(prefix.as_deref().map(|prefix| Condition::Texts(TextRange::of_prefix(prefix)))),
            (Some(_), [first, ..]) => return Err(invalid(first.parameter, "cannot be combined with `prefix`")),
            (None, _) if is_id => Kind::Text,
            (None, [low, high]) if low.kind()? != high.kind()? => {
                return Err(invalid(high.parameter, "both bounds must be numbers, or both times, or both texts"));
            }
            (None, [first, ..]) => first.kind()?,
        };
        if kind == Kind::Text {
            let text = |bound: &Bound<Limit>| bound.as_ref().map(|limit| unquoted(&limit.given));
            return Ok(Some(Condition::Texts(TextRange { low: text(&self.low), high: text(&self.high) })));
        }
        let value = |bound: &Bound<Limit>| bound.as_ref().map(Limit::value);
        Ok(Some(Condition::Between(Bounds { kind, low: value(&self.low), high: value(&self.high) })))
    }
}

impl Equal {
    fn parameter(&self) -> String {
        format!("{}.{}", self.operator, self.field)
    }

    /// Its values, sorted and different.
    fn values(&self, is_id: bool) -> Result<Vec<Value>, String> {
        let read = |given: &str| if is_id { Some(Value::text(&unquoted(given))) } else { Value::of_parameter(given) };
        if self.operator == "eq" {
            let value = read(&self.given).ok_or("must be no object and no array; `in.<field>` takes several values")?;
            return Ok(vec![value]);
        }
        let elements = raw::elements(&self.given).map_err(|_| r#"must be a JSON array, such as ["open","paid"]"#)?;
        if elements.len() > VALUES_MAX {
            return Err(format!("has {} values; the limit is {VALUES_MAX}", elements.len()));
        }
        let values: Option<Vec<Value>> = elements.into_iter().map(read).collect();
        let mut values = values.ok_or("must contain no object and no array")?;
        values.sort_unstable();
        values.dedup();
        Ok(values)
    }
}

impl Limit {
    /// An object or an array is no value.
    fn value(&self) -> Value {
        Value::of_parameter(&self.given).unwrap_or_else(Value::missing)
    }

    /// Fails if the value cannot be a bound.
    fn kind(&self) -> Result<Kind, Problem> {
        let Self { parameter, given } = self;
        let with_plus =
            given.rsplit_once(' ').and_then(|(local, zone)| Value::of_parameter(&format!("{local}+{zone}")));
        if with_plus.is_some_and(|value| value.is(Kind::Time)) {
            return Err(invalid(parameter, "is a time that has lost the `+` of its offset; in a URL `+` is %2B"));
        }
        let value = self.value();
        if value.is(Kind::Number) && Value::encode_json(given.trim(), Precision::Whole).as_ref() != Some(&value) {
            return Err(invalid(parameter, format!("must have at most {SORTED_BYTES_MAX} significant digits")));
        }
        let kind = [Kind::Number, Kind::Time, Kind::Text].into_iter().find(|kind| value.is(*kind));
        kind.filter(|_| !given.is_empty()).ok_or_else(|| {
            invalid(parameter, "must be a number, an RFC 3339 time or a text; quotes make any value a text")
        })
    }
}

/// Takes `fields`.
pub fn projection(params: &mut Params) -> Result<Option<Projection>, Problem> {
    let Some(fields) = params.take("fields")? else { return Ok(None) };
    if fields.split(',').count() > PROJECTED_MAX {
        return Err(invalid("fields", format!("must name at most {PROJECTED_MAX} fields")));
    }
    let mut projection = Projection::default();
    for field in fields.split(',').map(str::trim) {
        check_path(field).map_err(|rule| invalid("fields", rule))?;
        projection.add(field);
    }
    Ok(Some(projection))
}

fn add_order(query: &mut Query, order: &str) -> Result<(), Problem> {
    let field = order.strip_prefix('-').unwrap_or(order);
    check_name(field).map_err(|rule| invalid("order", rule))?;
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

fn bound(params: &mut Params, excluding: &'static str, including: &'static str) -> Result<Bound<Limit>, Problem> {
    match (params.take(excluding)?, params.take(including)?) {
        (None, None) => Ok(Bound::Unbounded),
        (Some(given), None) => Ok(Bound::Excluded(Limit { parameter: excluding, given })),
        (None, Some(given)) => Ok(Bound::Included(Limit { parameter: including, given })),
        (Some(_), Some(_)) => Err(invalid(excluding, format!("cannot be combined with `{including}`"))),
    }
}

/// The bytes of a text, without its quotes if it has some.
fn unquoted(given: &str) -> Vec<u8> {
    let quoted = serde_json::from_str::<Unescaped>(given).ok().filter(|_| given.trim_start().starts_with('"'));
    quoted.map_or_else(|| given.into(), |text| text.0)
}
