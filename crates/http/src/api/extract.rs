//! Reads the parts of a request: JSON bodies, query parameters, ids in paths.
//!
//! Errors are precise: line and column of a syntax error (400); the path of a field that is missing,
//! unknown or of a wrong type (422); the name of a bad parameter (400).

use super::{
    body::Limits,
    notes::note_body,
    problem::{Code, FieldError, Problem},
};
use axum::{
    body::{Body, Bytes},
    extract::{FromRef, FromRequest, Query, Request},
    http::{HeaderMap, Uri, header, request::Parts},
};
use encoding_rs::{Encoding, UTF_8};
use quorate_entity::EntityKey;
use serde::{Deserialize, de::DeserializeOwned};
use serde_json::{Value, json};
use utoipa::ToSchema;

/// A JSON body, read as `T`, and its bytes.
#[derive(Debug)]
pub struct Json<T> {
    /// The parsed body.
    pub value: T,
    /// The body before parsing.
    pub bytes: Bytes,
}

/// Like [`Json`], but an absent body means `T`'s default, as `{}` does.
#[derive(Debug)]
pub struct OptionalJson<T>(pub Json<T>);

/// Like [`Json`], for bodies that need not be objects.
#[derive(Debug)]
pub struct AnyJson<T>(pub Json<T>);

/// Like [`Json`], with the fields that could not be read. The value has something else in their place.
#[derive(Debug)]
pub struct LenientJson<T>(pub Json<(T, Vec<FieldError>)>);

/// An empty object.
#[derive(Debug, Default, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
#[schema(example = json!({}))]
pub struct Nothing {}

impl<S, T> FromRequest<S> for Json<T>
where
    S: Sync,
    T: DeserializeOwned,
    Limits: FromRef<S>,
{
    type Rejection = Problem;

    async fn from_request(request: Request, state: &S) -> Result<Self, Problem> {
        let (Parts { headers, .. }, body) = request.into_parts();
        Json::read(&headers, body, &Limits::from_ref(state), parse_object).await
    }
}

impl<S, T> FromRequest<S> for OptionalJson<T>
where
    S: Sync,
    T: DeserializeOwned + Default,
    Limits: FromRef<S>,
{
    type Rejection = Problem;

    async fn from_request(request: Request, state: &S) -> Result<Self, Problem> {
        let (Parts { headers, .. }, body) = request.into_parts();
        Json::read_optional(&headers, body, &Limits::from_ref(state)).await.map(Self)
    }
}

impl<S, T> FromRequest<S> for AnyJson<T>
where
    S: Sync,
    T: DeserializeOwned,
    Limits: FromRef<S>,
{
    type Rejection = Problem;

    async fn from_request(request: Request, state: &S) -> Result<Self, Problem> {
        let (Parts { headers, .. }, body) = request.into_parts();
        Json::read(&headers, body, &Limits::from_ref(state), parse).await.map(Self)
    }
}

impl<S, T> FromRequest<S> for LenientJson<T>
where
    S: Sync,
    T: DeserializeOwned,
    Limits: FromRef<S>,
{
    type Rejection = Problem;

    async fn from_request(request: Request, state: &S) -> Result<Self, Problem> {
        let (Parts { headers, .. }, body) = request.into_parts();
        Json::read(&headers, body, &Limits::from_ref(state), parse_leniently).await.map(Self)
    }
}

impl<T> Json<T> {
    /// Reads a body that its headers declare as JSON.
    pub(super) async fn read(
        headers: &HeaderMap,
        body: Body,
        limits: &Limits,
        parse: fn(&[u8]) -> Result<T, Problem>,
    ) -> Result<Self, Problem> {
        is_json(headers)?;
        let bytes = without_bom(limits.read_json(headers, body).await?)?;
        Self::parsed(bytes, parse)
    }

    /// Reads an object. An empty body counts as `{}`, whatever its content type is.
    pub(super) async fn read_optional(headers: &HeaderMap, body: Body, limits: &Limits) -> Result<Self, Problem>
    where
        T: DeserializeOwned + Default,
    {
        let bytes = without_bom(limits.read_json(headers, body).await?)?;
        if bytes.is_empty() {
            return Ok(Self { value: T::default(), bytes: Bytes::from_static(b"{}") });
        }
        is_json(headers)?;
        Self::parsed(bytes, parse_object)
    }

    fn parsed(bytes: Bytes, parse: fn(&[u8]) -> Result<T, Problem>) -> Result<Self, Problem> {
        let value = parse(&bytes);
        if value.is_ok() || bytes.len() <= LENIENT_BYTES_MAX {
            note_body(&bytes);
        }
        Ok(Self { value: value?, bytes })
    }
}

/// Parses the body of a [`LenientJson`].
pub(super) fn parse_leniently<T: DeserializeOwned>(bytes: &[u8]) -> Result<(T, Vec<FieldError>), Problem> {
    parse_object(bytes).map(|value| (value, Vec::new())).or_else(|problem| read_the_rest(bytes, problem))
}

/// Removes the byte order mark that Windows programs write before UTF-8.
///
/// # Errors
/// 400 if the mark is that of UTF-16.
pub fn without_bom(bytes: Bytes) -> Result<Bytes, Problem> {
    match Encoding::for_bom(&bytes) {
        None => Ok(bytes),
        Some((encoding, length)) if encoding == UTF_8 => Ok(bytes.slice(length..)),
        Some(_) => Err(Problem::new(Code::MalformedJson, "the body is in UTF-16; save it as UTF-8")),
    }
}

/// Requires `application/json` or `application/*+json`, in UTF-8 if a charset is given. A JSON Patch (RFC 6902) is a list of
/// changes: taken for a document, it would replace the whole document.
fn is_json(headers: &HeaderMap) -> Result<(), Problem> {
    let refuse = |detail: String| Err(Problem::new(Code::UnsupportedMediaType, detail));
    let Some(value) = headers.get(header::CONTENT_TYPE) else {
        return refuse("the body has no content-type; send application/json".into());
    };
    let text = value.to_str().unwrap_or_default();
    if text == "application/json" {
        return Ok(());
    }
    let mut parts = text.split(';').map(str::trim);
    let essence = parts.next().unwrap_or_default().to_ascii_lowercase();
    let json = essence == "application/json"
        || (essence != "application/json-patch+json"
            && essence.starts_with("application/")
            && essence.ends_with("+json"));
    if !json {
        return refuse(format!("the content-type is `{text}`; send application/json"));
    }
    let foreign = |parameter: &str| {
        let (name, value) = parameter.split_once('=').unwrap_or_default();
        name.eq_ignore_ascii_case("charset") && !value.trim_matches('"').eq_ignore_ascii_case("utf-8")
    };
    if parts.any(foreign) {
        return refuse(format!("the content-type is `{text}`; JSON is read in UTF-8 only"));
    }
    Ok(())
}

/// Reads a JSON object. serde alone would also accept an array with the type's fields in order.
pub(super) fn parse_object<T: DeserializeOwned>(bytes: &[u8]) -> Result<T, Problem> {
    match bytes.trim_ascii_start().first() {
        Some(b'{') | None => parse(bytes),
        Some(_) => {
            // A syntax error is reported first.
            parse::<serde::de::IgnoredAny>(bytes)?;
            Err(Problem::field(Code::ValidationFailed, "body", "must be a JSON object"))
        }
    }
}

/// A larger body with an error is not read again.
const LENIENT_BYTES_MAX: usize = 64 << 10;
const ERRORS_MAX: usize = 50;
/// Maximum size of the path and of the detail of a field that cannot be read.
const QUOTED_BYTES_MAX: usize = 2048;

/// serde stops at the first field that it cannot read. This puts something readable in its place and reads again, so that
/// the client learns of all wrong fields at once.
fn read_the_rest<T: DeserializeOwned>(bytes: &[u8], first: Problem) -> Result<(T, Vec<FieldError>), Problem> {
    if first.code != Code::ValidationFailed || bytes.len() > LENIENT_BYTES_MAX {
        return Err(first);
    }
    let Ok(mut body) = serde_json::from_slice::<Value>(bytes) else { return Err(first) };
    let mut errors = first.errors;
    while errors.len() < ERRORS_MAX
        && let Some(last) = errors.last().cloned()
    {
        let (mut next, mut fillers) = (None, fillers(&last.detail));
        while let Some(filler) = fillers.pop() {
            if !fill(&mut body, &last.field, filler) {
                break;
            }
            let error = match serde_path_to_error::deserialize::<_, T>(&body) {
                Ok(value) => return Ok((value, errors)),
                Err(error) => field_error(&error.path().to_string(), &error.inner().to_string()),
            };
            if error.field != last.field {
                next = Some(error);
                break;
            }
            fillers.extend(variant(&error.detail));
        }
        match next {
            Some(next) => errors.push(next),
            None => break,
        }
    }
    Err(Problem::validation(errors))
}

/// Values to try for a field with this error, the last one first. `None` removes the field.
fn fillers(detail: &str) -> Vec<Option<Value>> {
    if detail.starts_with("unknown field") {
        return vec![None];
    }
    let any = [json!(false), json!({}), json!([]), json!(1), json!("x")];
    any.into_iter().map(Some).chain(variant(detail)).collect()
}

/// The first word that the field accepts: "unknown variant `x`, expected one of `a`, `b`".
fn variant(detail: &str) -> Option<Option<Value>> {
    let words = detail.strip_prefix("unknown variant")?;
    words.split('`').nth(3).map(|word| Some(word.into()))
}

/// Sets or removes the field with this path, such as `items[0].sku`. `false` if there is no place for it.
fn fill(body: &mut Value, path: &str, value: Option<Value>) -> bool {
    let mut parts = path.split(['.', '[']).map(|part| part.trim_end_matches(']')).collect::<Vec<_>>();
    let Some(last) = parts.pop() else { return false };
    let parent = parts.into_iter().try_fold(body, |place, part| match place {
        Value::Object(members) => members.get_mut(part),
        Value::Array(items) => items.get_mut(part.parse::<usize>().ok()?),
        _ => None,
    });
    match (parent, value) {
        (Some(Value::Object(members)), Some(value)) => _ = members.insert(last.to_owned(), value),
        (Some(Value::Object(members)), None) => return members.remove(last).is_some(),
        (Some(Value::Array(items)), Some(value)) => match last.parse::<usize>().ok().and_then(|at| items.get_mut(at)) {
            Some(item) => *item = value,
            None => return false,
        },
        _ => return false,
    }
    true
}

/// Reads JSON. An error names the place.
pub fn parse<T: DeserializeOwned>(bytes: &[u8]) -> Result<T, Problem> {
    // Tracking the path allocates for each member, so only a body with an error is read that way.
    if let Ok(value) = serde_json::from_slice(bytes) {
        return Ok(value);
    }
    let mut deserializer = serde_json::Deserializer::from_slice(bytes);
    let value = serde_path_to_error::deserialize(&mut deserializer).map_err(|error| {
        let path = error.path().to_string();
        refuse_json(&path, error.inner())
    })?;
    deserializer.end().map_err(|error| refuse_json(".", &error))?;
    Ok(value)
}

fn refuse_json(path: &str, error: &serde_json::Error) -> Problem {
    let message = error.to_string();
    let message = message.split(" at line ").next().unwrap_or_default();
    if !error.is_data() {
        let detail = format!("line {}, column {}: {message}", error.line(), error.column());
        return Problem::new(Code::MalformedJson, detail);
    }
    Problem::validation(vec![field_error(path, message)])
}

fn field_error(path: &str, message: &str) -> FieldError {
    let path = if path == "." { "" } else { path };
    // serde names the Rust type.
    let detail = match message.split_once("expected struct ") {
        Some((found, _)) => format!("{found}expected an object"),
        None => message.to_owned(),
    };
    FieldError { field: shortened(field_path(path, message)), detail: shortened(detail) }
}

/// An error can quote a name or a value that is as long as the body, and a problem repeats it several times.
fn shortened(mut text: String) -> String {
    if text.len() > QUOTED_BYTES_MAX {
        text = format!("{}…", &text[..text.floor_char_boundary(QUOTED_BYTES_MAX)]);
    }
    text
}

/// serde reports a missing or unknown member at its parent: adds the member's name.
fn field_path(parent: &str, message: &str) -> String {
    let of_member = message.starts_with("missing field `") || message.starts_with("unknown field `");
    let member = if of_member { message.split('`').nth(1).unwrap_or_default() } else { "" };
    match (parent, member) {
        ("", "") => "body".to_owned(),
        ("", member) => member.to_owned(),
        (parent, "") => parent.to_owned(),
        (parent, member) if parent == member || parent.ends_with(&format!(".{member}")) => parent.to_owned(),
        (parent, member) => format!("{parent}.{member}"),
    }
}

/// Query parameters. Take each one that the route knows, then call [`Params::finish`]. It refuses those
/// that are left, so that a misspelt parameter is never ignored silently.
#[derive(Debug)]
pub struct Params {
    left: Vec<(String, String)>,
    known: Vec<&'static str>,
}

impl Params {
    /// Parses the query string. A 400 problem if it is malformed.
    pub fn of(uri: &Uri) -> Result<Self, Problem> {
        let Query(left) = Query::try_from_uri(uri)
            .map_err(|_| Problem::new(Code::InvalidParameter, "the query string is not well-formed"))?;
        Ok(Self { left, known: Vec::new() })
    }

    /// The raw value. An error if the parameter is given twice.
    pub fn take(&mut self, name: &'static str) -> Result<Option<String>, Problem> {
        self.known.push(name);
        let Some(at) = self.left.iter().position(|(found, _)| found == name) else { return Ok(None) };
        let (_, value) = self.left.swap_remove(at);
        if self.left.iter().any(|(found, _)| found == name) {
            return Err(invalid(name, "was given more than once"));
        }
        Ok(Some(value))
    }

    /// All parameters whose names begin with `prefix`, each with the rest of its name. `shown` stands for them in errors.
    pub fn take_prefixed(&mut self, prefix: &str, shown: &'static str) -> Vec<(String, String)> {
        self.known.push(shown);
        let taken = self.left.extract_if(.., |(name, _)| name.starts_with(prefix));
        taken.map(|(name, value)| (name[prefix.len()..].to_owned(), value)).collect()
    }

    /// A whole number within bounds.
    pub fn number(&mut self, name: &'static str, range: std::ops::RangeInclusive<u64>) -> Result<Option<u64>, Problem> {
        let Some(value) = self.take(name)? else { return Ok(None) };
        match value.parse() {
            Ok(number) if range.contains(&number) => Ok(Some(number)),
            _ => {
                let detail = format!("`{value}` is not a whole number from {} to {}", range.start(), range.end());
                Err(invalid(name, detail))
            }
        }
    }

    /// A whole number that can be negative.
    pub fn signed(&mut self, name: &'static str) -> Result<Option<i64>, Problem> {
        let number =
            |value: String| value.parse().map_err(|_| invalid(name, format!("`{value}` is not a whole number")));
        self.take(name)?.map(number).transpose()
    }

    /// One of the given words.
    pub fn choice<T: Copy>(&mut self, name: &'static str, words: &[(&str, T)]) -> Result<Option<T>, Problem> {
        self.take(name)?.map(|value| chosen(name, &value, words)).transpose()
    }

    /// Some of the given words, with commas between them. Empty if the parameter is absent.
    pub fn choices<T: Copy>(&mut self, name: &'static str, words: &[(&str, T)]) -> Result<Vec<T>, Problem> {
        let value = self.take(name)?;
        value.iter().flat_map(|value| value.split(',')).map(|word| chosen(name, word, words)).collect()
    }

    /// A flag: given without a value, or with `true`, `1`, `false`, `0`.
    pub fn flag(&mut self, name: &'static str) -> Result<bool, Problem> {
        Ok(self.optional_flag(name)?.unwrap_or(false))
    }

    /// Like [`Params::flag`], but `None` if the parameter is absent.
    #[doc(hidden)]
    pub fn optional_flag(&mut self, name: &'static str) -> Result<Option<bool>, Problem> {
        self.choice(name, &[("", true), ("true", true), ("1", true), ("false", false), ("0", false)])
    }

    /// Returns a 400 problem if a parameter is left that the route has not taken.
    pub fn finish(self) -> Result<(), Problem> {
        let Some((name, _)) = self.left.first() else { return Ok(()) };
        let detail = match &self.known[..] {
            [] => "is unknown; this route has no parameters".to_owned(),
            known => format!("is unknown; this route has {}", known.join(", ")),
        };
        Err(invalid(name, detail))
    }

    /// For routes without parameters.
    pub fn none(uri: &Uri) -> Result<(), Problem> {
        match uri.query() {
            None | Some("") => Ok(()),
            Some(_) => Self::of(uri)?.finish(),
        }
    }
}

fn chosen<T: Copy>(name: &str, value: &str, words: &[(&str, T)]) -> Result<T, Problem> {
    let meaning = words.iter().find(|(word, _)| *word == value).map(|(_, meaning)| *meaning);
    meaning.ok_or_else(|| {
        let words: Vec<_> = words.iter().map(|(word, _)| *word).collect();
        invalid(name, format!("`{value}` is not one of {}", words.join(", ")))
    })
}

/// A problem of one query parameter.
pub fn invalid(parameter: &str, detail: impl Into<String>) -> Problem {
    Problem::field(Code::InvalidParameter, parameter, detail)
}

/// Checks that an id in a path is a valid entity id. An invalid one cannot exist, so it is a 404 without
/// a request to the cluster.
pub fn entity_id(what: &str, id: String) -> Result<String, Problem> {
    match EntityKey::new("", id.as_str()) {
        Ok(_) => Ok(id),
        Err(_) => Err(Problem::not_found(what, &id.chars().take(64).collect::<String>())),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde::Deserialize;

    #[derive(Debug, Default, Deserialize)]
    #[serde(deny_unknown_fields)]
    #[allow(dead_code)]
    struct Cart {
        items: Vec<Item>,
    }

    #[derive(Debug, Deserialize)]
    #[serde(deny_unknown_fields)]
    #[allow(dead_code)]
    struct Item {
        quantity: u32,
        #[serde(default)]
        price: i64,
    }

    fn refusal(body: &str) -> Problem {
        parse::<Cart>(body.as_bytes()).expect_err("must be refused")
    }

    fn refused_field(body: &str) -> (u16, String) {
        let problem = refusal(body);
        (problem.code.status().as_u16(), problem.errors[0].field.clone())
    }

    #[test]
    fn a_syntax_error_is_400_with_line_and_column() {
        let problem = refusal("{\n  \"items\": [}\n");
        assert_eq!(problem.code, Code::MalformedJson);
        assert!(problem.detail.starts_with("line 2, column 13: "), "{}", problem.detail);
        for malformed in ["", "{", "{\"items\":[]} x", "{\"items\":[01]}", "nul"] {
            assert_eq!(refusal(malformed).code, Code::MalformedJson, "{malformed}");
        }
        let invalid_utf8 = parse::<serde_json::Value>(b"\"\xff\"").expect_err("must be refused");
        assert_eq!(invalid_utf8.code, Code::MalformedJson);
        assert_eq!(
            parse::<serde_json::Value>("[".repeat(100_000).as_bytes()).expect_err("deep").code,
            Code::MalformedJson
        );
    }

    #[test]
    fn a_field_of_a_wrong_type_is_422_with_its_path() {
        for quantity in ["\"1\"", "1.5", "1.0", "-1", "null", "99999999999", "[]", "1e2"] {
            let body = format!("{{\"items\":[{{\"quantity\":1}},{{\"quantity\":{quantity}}}]}}");
            assert_eq!(refused_field(&body), (422, "items[1].quantity".into()), "{quantity}");
        }
        let overflow = "{\"items\":[{\"quantity\":1,\"price\":92233720368547758080}]}";
        assert_eq!(refused_field(overflow), (422, "items[0].price".into()));
        assert_eq!(refused_field("7"), (422, "body".into()));
    }

    #[test]
    fn a_body_is_an_object_and_not_a_list_of_its_fields() {
        assert!(parse_object::<Cart>(b" {\"items\":[]}").is_ok());
        for other in ["[[]]", "null", "7", "\"x\""] {
            let problem = parse_object::<Cart>(other.as_bytes()).expect_err("refused");
            assert_eq!((problem.code, problem.errors[0].field.as_str()), (Code::ValidationFailed, "body"), "{other}");
        }
        for malformed in ["", "[[]", "nul"] {
            let problem = parse_object::<Cart>(malformed.as_bytes()).expect_err("refused");
            assert_eq!(problem.code, Code::MalformedJson, "{malformed}");
        }
    }

    #[test]
    fn a_missing_and_an_unknown_field_are_422_with_their_paths() {
        assert_eq!(refused_field("{\"items\":[{}]}"), (422, "items[0].quantity".into()));
        assert_eq!(refused_field("{}"), (422, "items".into()));
        assert_eq!(refused_field("{\"items\":[],\"extra\":1}"), (422, "extra".into()));
        assert_eq!(refused_field("{\"items\":[{\"quantity\":1,\"sku\":1}]}"), (422, "items[0].sku".into()));
        assert_eq!(refused_field("{\"items\":[],\"items\":[]}").0, 422);
        let detail = refusal("{\"items\":[],\"extra\":1}").detail;
        assert!(!detail.contains(" at line "), "{detail}");
    }

    #[test]
    fn all_fields_that_cannot_be_read_are_named_together() {
        #[derive(Debug, Deserialize)]
        #[serde(deny_unknown_fields)]
        #[allow(dead_code)]
        struct Order {
            customer: String,
            items: Vec<Item>,
            kind: Kind,
        }
        #[derive(Debug, Deserialize)]
        #[serde(rename_all = "lowercase")]
        enum Kind {
            Web,
        }
        let read = |body: &str| {
            let first = parse_object::<Order>(body.as_bytes()).expect_err("refused");
            match read_the_rest::<Order>(body.as_bytes(), first) {
                Ok((_, errors)) => errors.into_iter().map(|error| error.field).collect::<Vec<_>>(),
                Err(problem) => panic!("not repaired: {problem:?}"),
            }
        };
        assert_eq!(read("{}"), ["customer", "items", "kind"]);
        let body = r#"{"customer":7,"items":[{"quantity":1},{"quantity":"2","x":0},{}],"kind":"app","more":1}"#;
        let mut fields = read(body);
        fields.sort();
        assert_eq!(fields, ["customer", "items[1].quantity", "items[1].x", "items[2].quantity", "kind", "more"]);
    }

    #[test]
    fn an_error_names_no_rust_type() {
        let problem = parse::<Vec<Item>>(b"[7]").expect_err("refused");
        assert!(problem.errors[0].detail.ends_with("expected an object"), "{}", problem.errors[0].detail);
    }

    #[test]
    fn only_json_in_utf8_is_read() {
        let content_type = |value: &'static str| {
            let headers = HeaderMap::from_iter([(header::CONTENT_TYPE, value.parse().expect("a header value"))]);
            is_json(&headers).map_err(|problem| problem.code)
        };
        for fine in ["application/json", "Application/JSON; charset=UTF-8", "application/merge-patch+json"] {
            assert_eq!(content_type(fine), Ok(()), "{fine}");
        }
        for bad in [
            "text/plain",
            "application/x-www-form-urlencoded",
            "application/json; charset=latin1",
            "application/json-patch+json",
            "",
        ] {
            assert_eq!(content_type(bad), Err(Code::UnsupportedMediaType), "{bad}");
        }
        assert!(is_json(&HeaderMap::new()).is_err());
    }

    fn params(query: &str) -> Params {
        Params::of(&format!("/x?{query}").parse().expect("a URI")).expect("well-formed")
    }

    #[test]
    fn a_parameter_out_of_range_or_unknown_or_repeated_is_named() {
        let named = |problem: Problem| (problem.code, problem.errors[0].field.clone());
        let limit = |query: &str| params(query).number("limit", 1..=100).map_err(named);
        assert_eq!(limit("limit=7"), Ok(Some(7)));
        assert_eq!(limit(""), Ok(None));
        for bad in ["limit=0", "limit=101", "limit=-1", "limit=x", "limit=", "limit=1&limit=1", "limit=1.0"] {
            assert_eq!(limit(bad), Err((Code::InvalidParameter, "limit".into())), "{bad}");
        }
        let unknown = params("limti=7").finish().map_err(named);
        assert_eq!(unknown, Err((Code::InvalidParameter, "limti".into())));
    }

    #[test]
    fn a_choice_names_the_words_it_takes() {
        let words = [("local", 1), ("linearizable", 2)];
        assert_eq!(params("c=local").choice("c", &words).expect("known"), Some(1));
        assert_eq!(params("c=linearizable,local").choices("c", &words).expect("known"), [2, 1]);
        assert!(
            params("").choices("c", &words).expect("none").is_empty()
                && params("c=local,").choices("c", &words).is_err()
        );
        let problem = params("c=eventual").choice("c", &words).expect_err("unknown");
        assert!(problem.detail.contains("local, linearizable"), "{}", problem.detail);
    }

    #[test]
    fn a_flag_needs_no_value() {
        assert!(params("verbose").flag("verbose").expect("a flag"));
        assert!(!params("verbose=false").flag("verbose").expect("a flag"));
        assert!(params("verbose=maybe").flag("verbose").is_err());
    }

    #[test]
    fn ids_that_name_nothing_are_not_found() {
        for id in ["", "a b", "ö", &"x".repeat(256)] {
            assert_eq!(entity_id("order", id.to_owned()).expect_err("names nothing").code, Code::NotFound);
        }
        assert!(entity_id("order", "ord_1".into()).is_ok());
    }
}
