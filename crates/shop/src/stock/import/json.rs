//! Reads the rows of JSON Lines, of a JSON array, or of a JSON object with `items`. Programs write these, so names and
//! types are exact.

use super::plan::{Plan, Planner, Row};
use quorate_http::{
    extract::parse,
    problem::{Code, Problem},
    table::{Errors, Position, excerpt, line_ends, trim, whole_number},
};
use serde::{
    Deserialize, Deserializer,
    de::{DeserializeOwned, IgnoredAny, SeqAccess, Visitor},
};
use serde_json::{Number, value::RawValue};
use std::fmt;
use utoipa::ToSchema;

/// Body of `POST /v1/inventory/import`. The array of `items` is also accepted by itself.
#[derive(Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
#[schema(as = ImportStock, example = json!({"items": [{"sku": "mug-blue", "on_hand": 100}]}))]
pub struct Body {
    #[schema(value_type = Vec<Item>, min_items = 1, max_items = 100_000)]
    items: Box<RawValue>,
}

/// A row of an import, with `on_hand` or `counted`. The other members of an exported stock are ignored.
#[derive(Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
#[schema(as = StockRow)]
#[allow(dead_code, reason = "the computed members of an export are only accepted")]
pub struct Item {
    #[schema(min_length = 1, max_length = 64, example = "mug-blue")]
    sku: String,
    /// Units that are not sold.
    #[schema(value_type = Option<i64>, minimum = 0, maximum = 1_000_000_000_000_u64)]
    on_hand: Option<Number>,
    /// Units on the shelf. It sets `on_hand` to `counted` − `unshipped`.
    #[schema(value_type = Option<i64>, minimum = 0, maximum = 1_000_000_000_000_u64)]
    counted: Option<Number>,
    /// If absent, the limit stays.
    #[schema(value_type = Option<i64>, minimum = 0, maximum = 1_000_000_000_000_u64)]
    backorder_limit: Option<Number>,
    /// The SKU is refused unless its stock has this version; 0 means that it must be new.
    #[schema(minimum = 0, maximum = 9_007_199_254_740_991_u64)]
    if_version: Option<u64>,
    #[schema(ignore, value_type = Option<bool>)]
    reserved: Option<IgnoredAny>,
    #[schema(ignore, value_type = Option<bool>)]
    available: Option<IgnoredAny>,
    #[schema(ignore, value_type = Option<bool>)]
    committed: Option<IgnoredAny>,
    #[schema(ignore, value_type = Option<bool>)]
    backordered: Option<IgnoredAny>,
    #[schema(ignore, value_type = Option<bool>)]
    unshipped: Option<IgnoredAny>,
    #[schema(ignore, value_type = Option<bool>)]
    returned: Option<IgnoredAny>,
    #[schema(ignore, value_type = Option<bool>)]
    version: Option<IgnoredAny>,
}

/// Reads `items` one by one, so that a list beyond the limit is never in memory.
struct Items<'a> {
    planner: &'a mut Planner,
    /// The text from the last item on, and its line.
    rest: &'a str,
    line: usize,
}

pub fn read_lines(text: &str) -> Result<Plan, Problem> {
    let mut planner = Planner::default();
    let lines = text.lines().flat_map(|line| line.split('\r'));
    for (at, line) in lines.map(trim).enumerate() {
        if line.is_empty() {
            continue;
        }
        planner.begin_row()?;
        if line.starts_with('{') && line.ends_with('}') {
            _ = row(&mut planner, at + 1, line);
        } else {
            let what = "is not one whole object, as JSON Lines requires; send other JSON as application/json";
            planner.wrong("", Position { value: Some(line), ..Position::line(at + 1) }, what);
        }
    }
    planner.finish()
}

pub fn read_document(text: &str) -> Result<Plan, Problem> {
    let is_array = text.trim_start().starts_with('[');
    let items: Box<RawValue> = if is_array { parse_text(text)? } else { parse_text::<Body>(text)?.items };
    let mut planner = Planner::default();
    let rest = items.get();
    let line = 1 + line_ends(text.split('[').next().unwrap_or_default());
    let read = serde_json::Deserializer::from_str(rest).deserialize_seq(Items { planner: &mut planner, rest, line });
    read.map_err(|_| Errors::only("items", Position::default(), "must be a list"))??;
    planner.finish()
}

impl<'de> Visitor<'de> for Items<'_> {
    type Value = Result<(), Problem>;

    fn expecting(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.write_str("a list")
    }

    fn visit_seq<A: SeqAccess<'de>>(mut self, mut items: A) -> Result<Self::Value, A::Error> {
        while let Some(item) = items.next_element::<&RawValue>()? {
            if let Err(problem) = self.planner.begin_row() {
                while items.next_element::<IgnoredAny>()?.is_some() {}
                return Ok(Err(problem));
            }
            let (before, rest) = self.rest.split_at(item.get().as_ptr().addr() - self.rest.as_ptr().addr());
            (self.rest, self.line) = (rest, self.line + line_ends(before));
            _ = row(self.planner, self.line, item.get());
        }
        Ok(Ok(()))
    }
}

/// `None` after an error.
fn row(planner: &mut Planner, line: usize, json: &str) -> Option<()> {
    if !json.starts_with('{') {
        let what = "must be an object with `sku`, and with `on_hand` or `counted`";
        planner.wrong("", Position { value: Some(json), ..Position::line(line) }, what);
        return None;
    }
    let item = parse_text::<Item>(json).map_err(|problem| unreadable(planner, line, &problem)).ok()?;
    let at = Position { line: Some(line), column: Some("sku"), value: Some(&item.sku) };
    let sku = planner.sku(&item.sku, at);
    let units = match (&item.on_hand, &item.counted) {
        (Some(units), None) => number(planner, line, "on_hand", units).map(Some),
        (None, Some(units)) => number(planner, line, "counted", units).map(Some),
        // A dry run returns such an item for a row that has only a limit.
        (None, None) if item.if_version.is_some() && item.backorder_limit.is_some() => Some(None),
        _ => {
            planner.wrong("on_hand", Position::line(line), "give either `on_hand` or `counted`");
            return None;
        }
    };
    let backorder_limit = match &item.backorder_limit {
        Some(limit) => Some(number(planner, line, "backorder_limit", limit)?),
        None => None,
    };
    planner.plan.answer.columns.entry("sku").or_insert_with(|| "sku".into());
    let row = Row::new(line, sku?, units?, item.counted.is_some(), backorder_limit);
    planner.add(Row { if_version: item.if_version, ..row }, "", at);
    Some(())
}

fn number(planner: &mut Planner, line: usize, field: &'static str, number: &Number) -> Option<i64> {
    planner.plan.answer.columns.entry(field).or_insert_with(|| field.into());
    let text = number.to_string();
    let has_fraction = number.as_f64().is_some_and(|number| number.fract() != 0.0);
    let whole = if has_fraction { Err("is not a whole number") } else { whole_number(&text) };
    planner.number(field, whole, false, Position { line: Some(line), column: Some(field), value: Some(&text) })
}

/// Adds the wrong text to a syntax error, because "expected value" does not tell people what to correct.
fn parse_text<T: DeserializeOwned>(text: &str) -> Result<T, Problem> {
    parse(text.as_bytes()).map_err(|mut problem| {
        if problem.code == Code::MalformedJson
            && let Err(error) = serde_json::from_str::<IgnoredAny>(text)
        {
            problem.detail = format!("{}; {}", problem.detail, syntax_cause(text, &error));
        }
        problem
    })
}

fn syntax_cause(text: &str, error: &serde_json::Error) -> String {
    if error.is_eof() {
        return if text.trim().is_empty() { "the file is empty" } else { "the JSON is cut off" }.to_owned();
    }
    let line = text.lines().nth(error.line().saturating_sub(1)).unwrap_or_default();
    let rest = (0..error.column()).rev().find_map(|start| line.get(start..)).unwrap_or(line);
    format!("`{}` is not valid here: JSON has no comments, no NaN, and no comma before `]` or `}}`", excerpt(rest))
}

fn unreadable(planner: &mut Planner, line: usize, problem: &Problem) {
    let shown = |text: &str| text.chars().take(300).collect::<String>();
    match problem.errors.first() {
        Some(error) if error.field != "body" => {
            let field = shown(&error.field);
            planner.wrong(&field, Position { column: Some(&field), ..Position::line(line) }, &shown(&error.detail));
        }
        _ => planner.wrong("", Position::line(line), &shown(problem.detail.trim_start_matches("line 1, "))),
    }
}
