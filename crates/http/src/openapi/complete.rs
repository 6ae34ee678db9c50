//! Adds to the description what follows from the shape of a route: the problems that every route can
//! return, the headers of every response, and the values that a parameter accepts.
//!
//! ```text
//! macros: what is specific to a route ─▶ complete ─▶ /openapi.json
//! ```
//!
//! So a route lists only its own responses (201, 304, 409 …). The general ones are added here, for
//! example for an unknown id in the path, a body that is too large, or a cluster without a quorum. The
//! problems of a status are all codes of [`Code`] with that status, so a new code is described
//! automatically.

use crate::{
    api::problem::{Code, FieldError, MEDIA_TYPE, Problem},
    auth::{
        Role,
        access::{self, Access},
    },
};
use axum::http::Method;
use serde_json::{Map, Value, json};
use std::collections::BTreeSet;

/// Ids: [`quorate_entity::EntityKey`] accepts no others.
const NAME: &str = "^[!-.0-~]+$";
/// SKUs: any text without control characters.
const SKU: &str = r"^[^\u0000-\u001f\u007f-\u009f]+$";
/// An idempotency key, bare or quoted, as `headers::idempotency_key` reads it.
const KEY: &str = r#"^([!#-~][!-~]{0,254}|"([!#-\[\]-~]|\\["\\]){1,255}")$"#;
/// `*`, or a list of entity tags.
const TAG: &str = r#"^(\*|(W/)?"[!#-~]*"(, *(W/)?"[!#-~]*")*)$"#;
/// A receipt: group, term, index and hash. After the last possible resharding, a group is below 25,600.
const RECEIPT: &str = "^(0|[1-9][0-9]{0,3}|[12][0-9]{4})-(0|[1-9][0-9]{0,17})-(0|[1-9][0-9]{0,17})-[0-9a-f]{8}$";
/// Responses with these statuses say when to retry.
const PASSING: [u16; 4] = [429, 503, 504, 507];
/// The extension in which an app describes its webhooks.
pub const WEBHOOKS: &str = "x-webhooks";
const METHODS: [&str; 5] = ["get", "put", "post", "patch", "delete"];

/// Completes the description that the macros made.
pub fn complete(mut document: Value) -> Value {
    super::flatten::merge_annotations(&mut document);
    let paths = document.get_mut("paths").and_then(Value::as_object_mut).into_iter().flatten();
    for (path, operations) in paths {
        let operations = operations.as_object_mut().into_iter().flatten();
        for (method, operation) in operations.filter(|(method, _)| METHODS.contains(&method.as_str())) {
            complete_operation(path, method, operation);
        }
    }
    complete_schemas(&mut document["components"]["schemas"]);
    // utoipa knows no webhooks.
    if let Some(webhooks) = document.as_object_mut().and_then(|document| document.remove(WEBHOOKS)) {
        document["webhooks"] = webhooks;
    }
    document["components"]["headers"] = headers();
    document["components"]["responses"] = responses();
    document["components"]["securitySchemes"] = security_schemes();
    document
}

/// Makes the schemas such that generated clients compile and are convenient.
fn complete_schemas(schemas: &mut Value) {
    let derived = schemas.clone();
    for (name, schema) in schemas.as_object_mut().into_iter().flatten() {
        let variants = schema["oneOf"].as_array().into_iter().flatten();
        if variants.chain([&*schema]).any(|part| part["allOf"].is_array()) {
            *schema = super::flatten::as_object(schema, &derived);
        }
        // `List<Order>` contains orders, and not copies of their description.
        if let Some(of) = name.strip_prefix("List_").filter(|of| derived.get(of).is_some()) {
            schema["properties"]["data"]["items"] = json!({"$ref": format!("#/components/schemas/{of}")});
        }
        let properties = schema.get_mut("properties").and_then(Value::as_object_mut);
        for property in properties.into_iter().flat_map(Map::values_mut).filter_map(Value::as_object_mut) {
            // Generators take a field with a default for one that is always there, or refuse it.
            if let Some(default) = property.remove("default").filter(|default| !default.is_object()) {
                let description = property.get("description").and_then(Value::as_str).unwrap_or_default();
                let description = format!("{description} Default: `{default}`.");
                property.insert("description".into(), description.trim_start().into());
            }
        }
    }
}

fn complete_operation(path: &str, method: &str, operation: &mut Value) {
    add_conditions(method, operation);
    let parameters = operation.get_mut("parameters").and_then(Value::as_array_mut);
    parameters.into_iter().flatten().for_each(complete_parameter);
    if let Some(schema) = operation.pointer_mut("/requestBody/content/application~1json/schema") {
        // An absent body is not the same as `null`, which no route accepts.
        without_null(schema);
    }
    let route = Route::of(path, method, operation);
    operation["security"] = route.security();
    let Some(responses) = operation.get_mut("responses").and_then(Value::as_object_mut) else { return };
    for status in route.problems() {
        responses.entry(status.to_string()).or_insert(Value::Null);
    }
    for (status, response) in responses {
        match status.parse() {
            Ok(status @ 400..) => *response = json!({"$ref": format!("#/components/responses/Problem{status}")}),
            _ => route.complete_success(status, response),
        }
    }
}

/// Adds the conditions that routes do not list themselves: those of a read with a version, and `If-None-Match` of a `PUT`.
fn add_conditions(method: &str, operation: &mut Value) {
    let has_versions = operation["responses"].get("304").is_some();
    let Some(parameters) = operation.get_mut("parameters").and_then(Value::as_array_mut) else { return };
    let header = |name: &str, description: &str| json!({"name": name, "in": "header", "description": description, "required": false, "schema": {"type": "string"}});
    if has_versions {
        parameters.push(header("If-Match", "`ETag`s of which the resource must have one, or `*`."));
        parameters.push(header("If-None-Match", "`ETag`s that the client has. For one of them, the response is 304."));
    } else if method == "put" && parameters.iter().any(|parameter| parameter["name"] == "If-Match") {
        parameters.push(header("If-None-Match", "`*` to only create the resource, or `ETag`s that it must not have."));
        if let Some(added) = parameters.last_mut() {
            added["schema"] = tags();
        }
    }
}

fn tags() -> Value {
    json!({"type": "string", "pattern": TAG, "minLength": 1})
}

fn complete_parameter(parameter: &mut Value) {
    without_null(&mut parameter["schema"]);
    // A flag without a value is true.
    if parameter["in"] == "query" && parameter["schema"]["type"] == "boolean" {
        parameter["allowEmptyValue"] = true.into();
    }
    let place = parameter["in"].as_str().unwrap_or_default();
    let name = parameter["name"].as_str().unwrap_or_default();
    let exact = match (place, name) {
        ("path", "sku") => json!({"type": "string", "pattern": SKU, "minLength": 1, "maxLength": 64}),
        ("path", "id") => json!({"type": "string", "pattern": NAME, "minLength": 1, "maxLength": 255}),
        ("path", "receipt") => json!({"type": "string", "pattern": RECEIPT}),
        ("header", "Idempotency-Key") => json!({"type": "string", "pattern": KEY, "minLength": 1}),
        ("header", "If-Match") => tags(),
        ("query", "verbose") => json!({"type": "string", "enum": ["", "true", "1", "false", "0"]}),
        _ => return,
    };
    parameter["schema"] = exact;
}

/// Removes `null` from the values that a schema allows.
fn without_null(schema: &mut Value) {
    let mut branches = schema.get("oneOf").and_then(Value::as_array).into_iter().flatten();
    if let Some(branch) = branches.find(|branch| branch.get("$ref").is_some()).cloned() {
        *schema = branch;
        return;
    }
    let Some(types) = schema.get_mut("type") else { return };
    let only = types.as_array().and_then(|types| types.iter().find(|kind| *kind != "null").cloned());
    if let Some(only) = only {
        *types = only;
    }
}

/// The properties of a route that determine its responses.
struct Route {
    access: Access,
    is_write: bool,
    is_deletion: bool,
    is_of_the_shop: bool,
    is_admin: bool,
    is_docs: bool,
    has_id: bool,
    has_body: bool,
    /// Names of its parameters.
    takes: BTreeSet<String>,
    has_versions: bool,
}

impl Route {
    fn of(path: &str, method: &str, operation: &Value) -> Self {
        let parameters = operation["parameters"].as_array().into_iter().flatten();
        let method_as_sent = method.to_uppercase().parse().unwrap_or(Method::GET);
        Self {
            access: access::of(&method_as_sent, path),
            is_write: method != "get",
            is_deletion: method == "delete",
            is_of_the_shop: path.starts_with("/v1/"),
            is_admin: path.starts_with("/admin/"),
            is_docs: path.starts_with("/docs"),
            has_id: path.contains('{'),
            has_body: operation.get("requestBody").is_some(),
            takes: parameters.filter_map(|parameter| parameter["name"].as_str().map(str::to_owned)).collect(),
            has_versions: operation["responses"].get("304").is_some(),
        }
    }

    fn takes(&self, parameter: &str) -> bool {
        self.takes.contains(parameter)
    }

    /// Statuses of the problems that the route can return, in addition to those that it lists itself.
    fn problems(&self) -> impl Iterator<Item = u16> {
        // A bad parameter or header; a defect; too many connections, or no quorum.
        let mut all = BTreeSet::from([400, 500, 503]);
        if self.has_id {
            all.insert(404);
        }
        if self.has_versions {
            all.insert(412);
        }
        if self.has_body {
            all.extend([408, 413, 415, 422]);
        }
        if self.is_of_the_shop {
            all.insert(429);
        }
        if self.is_admin {
            // Without tokens, it accepts only requests from the node's own machine.
            all.insert(403);
        }
        if self.is_write {
            // Browsers of other sites are refused, and so is every write while the disks are full.
            all.extend([403, 412, 422, 429, 504, 507]);
        }
        match self.access {
            // A node of an older version asks for a token there.
            Access::Open if self.is_docs => all.extend([401, 403]),
            Access::Open => {}
            // Every role includes this one.
            Access::Needs(Role::Metrics) => _ = all.insert(401),
            Access::Needs(_) => all.extend([401, 403]),
        }
        all.into_iter()
    }

    /// No token; or a token with the named role, which a node without tokens does not need.
    fn security(&self) -> Value {
        match self.access {
            Access::Open => json!([]),
            Access::Needs(role) => json!([{"bearer": [role]}, {}]),
        }
    }

    fn complete_success(&self, status: &str, response: &mut Value) {
        let named: Vec<String> =
            response["headers"].as_object().into_iter().flatten().map(|(n, _)| n.clone()).collect();
        let mut headers = Map::new();
        let mut add = |name: &str| _ = headers.insert(name.to_owned(), reference(name));
        ["x-request-id", "x-trace-id"].into_iter().for_each(&mut add);
        named.iter().for_each(|name| add(name));
        // A deleted resource has no version.
        if self.has_versions || (self.takes("If-Match") && !self.is_deletion) {
            add("etag");
        }
        if self.is_write && self.is_of_the_shop {
            add("x-receipt");
        }
        if self.takes("consistency") {
            add("x-applied-index");
        }
        if self.takes("Idempotency-Key") && status != "304" {
            add("idempotent-replayed");
        }
        if self.takes("Prefer") {
            add("preference-applied");
        }
        response["headers"] = headers.into();
    }
}

fn reference(header: &str) -> Value {
    json!({"$ref": format!("#/components/headers/{header}")})
}

fn security_schemes() -> Value {
    json!({"bearer": {
        "type": "http",
        "scheme": "bearer",
        "description": "Asked for by nodes with `http.tokens` in their configuration, by all routes but the probes and the pages. \
            Nodes without them answer requests for administration from their own machine only. \
            A token has one of the roles `metrics`, `read`, `write` and `admin`, each of which includes those before it; \
            the role that a route needs is named with it.",
    }})
}

/// Every header that a response can have in addition to those of HTTP itself.
fn headers() -> Value {
    let header = |required: bool, description: &str, schema: Value| json!({"required": required, "description": description, "schema": schema});
    let text = |pattern: &str| json!({"type": "string", "pattern": pattern});
    json!({
        "x-request-id": header(true, "The id that the request had, or a new one", text("^[!-~]{1,128}$")),
        "x-trace-id": header(true, "Identifies the request in the nodes' logs", text("^[0-9a-f]{32}$")),
        "etag": header(true, "The version", text("^\"[0-9]+\"$")),
        "location": header(true, "Path of the resource", text("^[!-~]+$")),
        "retry-after": header(true, "Seconds after which to retry", text("^[0-9]+$")),
        "www-authenticate": header(true, "A token is required, or the one that was sent is invalid", text("^Bearer ")),
        "idempotent-replayed": header(false, "The response repeats the first one", json!({"type": "string", "enum": ["true"]})),
        "idempotency-key-prefix": header(false, "A key that begins with it saves a log entry for a later task of this queue", text("^[!-~]+$")),
        "x-forwarded-to-owner": header(false, "Another node owns the queue, and would answer sooner", json!({"type": "string", "enum": ["true"]})),
        "preference-applied": header(false, "The wait that was applied", text("^wait=[0-9]+$")),
        "x-receipt": header(false, "Shard, term, index and hash of the log entry that made the write durable; a replay has the receipt of the first request. Absent if nothing was changed", text(RECEIPT)),
        "x-applied-index": header(false, "With `consistency=local`: the last log entry that this node's replica has applied", text("^[0-9]+$")),
    })
}

/// One response for each status that a problem can have, with the codes of that status.
fn responses() -> Value {
    let statuses: BTreeSet<u16> = Code::ALL.iter().map(|code| code.status().as_u16()).collect();
    let all = statuses.into_iter().map(|status| (format!("Problem{status}"), response(status)));
    Value::Object(all.collect())
}

fn response(status: u16) -> Value {
    let codes: Vec<Code> = Code::ALL.iter().copied().filter(|code| code.status().as_u16() == status).collect();
    let names: Vec<&str> = codes.iter().map(|code| code.as_str()).collect();
    let titles: Vec<String> = codes.iter().map(|code| format!("- `{}`: {}", code.as_str(), code.title())).collect();
    let mut headers = json!({"x-request-id": reference("x-request-id"), "x-trace-id": reference("x-trace-id")});
    if PASSING.contains(&status) {
        headers["retry-after"] = reference("retry-after");
    }
    if status == Code::Unauthorized.status().as_u16() {
        headers["www-authenticate"] = reference("www-authenticate");
    }
    let example = codes.first().map(|code| example(*code).render("4bf92f3577b34da6a3ce929d0e0e4736"));
    json!({
        "description": titles.join("\n"),
        "headers": headers,
        "content": {MEDIA_TYPE: {
            "schema": {
                "allOf": [{"$ref": "#/components/schemas/ProblemResponse"}],
                "type": "object",
                "properties": {"status": {"const": status}, "code": {"enum": names}},
            },
            "example": example,
        }},
    })
}

fn example(code: Code) -> Problem {
    let detail = "must be from 1 to 1000000, is 0";
    match code {
        Code::ValidationFailed => {
            Problem::validation(vec![FieldError { field: "items[0].quantity".into(), detail: detail.into() }])
        }
        Code::IllegalTransition => Problem::illegal_transition("become cancelled", "fulfilled", &["returned"]),
        Code::VersionMismatch => Problem::new(code, "the resource is at version 4").with("version", json!(4)),
        other => Problem::new(other, other.title()),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::api::headers;
    use axum::http::HeaderMap;
    use proptest::{prelude::*, string::string_regex};
    use quorate_entity::EntityKey;
    use quorate_runtime::cluster::Receipt;

    fn written_as(pattern: &str) -> impl Strategy<Value = String> {
        string_regex(pattern.trim_start_matches('^').trim_end_matches('$')).expect("a pattern")
    }

    proptest! {
        #[test]
        fn what_a_pattern_allows_is_taken(
            receipt in written_as(RECEIPT), key in written_as(KEY), tag in written_as(TAG), name in written_as(NAME),
        ) {
            prop_assert!(receipt.parse::<Receipt>().is_ok(), "{receipt}");
            let mut sent = HeaderMap::new();
            sent.insert("idempotency-key", key.parse().expect("a header"));
            prop_assert!(headers::idempotency_key(&sent).is_ok_and(|read| read.is_some()), "{key}");
            sent.insert("if-match", tag.parse().expect("a header"));
            prop_assert!(headers::expected_version(&sent).is_ok_and(|read| read.is_some()), "{tag}");
            prop_assert!(EntityKey::new("order", name.as_str()).is_ok(), "{name}");
        }
    }

    fn completed(method: &str, path: &str, operation: Value) -> Value {
        let document = complete(json!({"paths": {path: {method: operation}}, "components": {}}));
        document["paths"][path][method].clone()
    }

    fn statuses(operation: &Value) -> Vec<&str> {
        operation["responses"].as_object().expect("responses").keys().map(String::as_str).collect()
    }

    #[test]
    fn the_problems_of_a_route_follow_from_its_shape() {
        let probe = completed("get", "/livez", json!({"responses": {"200": {}}}));
        assert_eq!(statuses(&probe), ["200", "400", "500", "503"]);
        let read = completed("get", "/v1/orders/{id}", json!({"responses": {"200": {}, "304": {}}}));
        assert_eq!(statuses(&read), ["200", "304", "400", "401", "403", "404", "412", "429", "500", "503"]);
        let metrics = completed("get", "/metrics", json!({"responses": {"200": {}}}));
        assert_eq!(statuses(&metrics), ["200", "400", "401", "500", "503"]);
        let admin = completed("get", "/admin/v1/status", json!({"responses": {"200": {}}}));
        assert_eq!(statuses(&admin), ["200", "400", "401", "403", "500", "503"]);
        let write = completed("post", "/v1/orders", json!({"requestBody": {}, "responses": {"201": {}, "409": {}}}));
        let all =
            ["201", "400", "401", "403", "408", "409", "412", "413", "415", "422", "429", "500", "503", "504", "507"];
        assert_eq!(statuses(&write), all);
        assert_eq!(write["responses"]["409"]["$ref"], "#/components/responses/Problem409");
    }

    #[test]
    fn the_role_that_a_route_needs_is_named_and_a_probe_needs_none() {
        let security = |method: &str, path: &str| completed(method, path, json!({"responses": {}}))["security"].clone();
        assert_eq!(security("get", "/readyz"), json!([]));
        assert_eq!(security("get", "/v1/orders/{id}"), json!([{"bearer": ["read"]}, {}]));
        assert_eq!(security("put", "/v1/inventory/{sku}"), json!([{"bearer": ["write"]}, {}]));
        assert_eq!(security("post", "/admin/v1/dead-letters/{id}/retry"), json!([{"bearer": ["admin"]}, {}]));
        let document = complete(json!({"paths": {}, "components": {}}));
        assert_eq!(document["components"]["securitySchemes"]["bearer"]["scheme"], "bearer");
        assert!(document["components"]["responses"]["Problem401"]["headers"].get("www-authenticate").is_some());
    }

    #[test]
    fn the_headers_of_an_answer_follow_from_what_the_route_takes() {
        let names = |operation: &Value, status: &str| -> Vec<String> {
            operation["responses"][status]["headers"].as_object().expect("headers").keys().cloned().collect()
        };
        let key = json!({"name": "Idempotency-Key", "in": "header", "schema": {"type": ["string", "null"]}});
        let write = json!({"parameters": [key], "responses": {"201": {"headers": {"location": {}}}}});
        let write = completed("post", "/v1/orders", write);
        assert_eq!(
            names(&write, "201"),
            ["idempotent-replayed", "location", "x-receipt", "x-request-id", "x-trace-id"]
        );
        let local = json!({"name": "consistency", "in": "query", "schema": {"type": "string"}});
        let read = json!({"parameters": [local], "responses": {"200": {}, "304": {}}});
        let read = completed("get", "/v1/orders/{id}", read);
        assert_eq!(names(&read, "304"), ["etag", "x-applied-index", "x-request-id", "x-trace-id"]);
    }

    #[test]
    fn what_may_be_left_out_is_not_null() {
        let key = json!({"name": "starting_after", "in": "query", "schema": {"type": ["string", "null"]}});
        let body = json!({"content": {"application/json": {"schema": {"oneOf": [{"type": "null"}, {"$ref": "#/x"}]}}}});
        let operation = json!({"parameters": [key], "requestBody": body, "responses": {}});
        let operation = completed("post", "/v1/x", operation);
        assert_eq!(operation["parameters"][0]["schema"]["type"], "string");
        let schema = operation.pointer("/requestBody/content/application~1json/schema");
        assert_eq!(schema, Some(&json!({"$ref": "#/x"})));
    }

    #[test]
    fn every_code_is_described_under_its_status() {
        let responses = responses();
        for code in Code::ALL {
            let described = &responses[format!("Problem{}", code.status().as_u16())];
            let codes = &described["content"][MEDIA_TYPE]["schema"]["properties"]["code"]["enum"];
            assert!(codes.as_array().is_some_and(|codes| codes.contains(&code.as_str().into())), "{code:?}");
        }
        assert!(responses["Problem503"]["headers"].get("retry-after").is_some());
        assert!(responses["Problem404"]["headers"].get("retry-after").is_none());
    }

    #[test]
    fn keys_and_tags_are_described_as_they_are_read() {
        use crate::api::headers::{expected_version, idempotency_key};
        use axum::http::{HeaderMap, HeaderName, HeaderValue};
        let one = |name: &'static str, value: &str| {
            let value = HeaderValue::from_bytes(value.as_bytes()).expect("a header value");
            HeaderMap::from_iter([(HeaderName::from_static(name), value)])
        };
        let (key, tag) = (regex(KEY), regex(TAG));
        let (most, quoted) = ("k".repeat(255), format!("\"{}\"", "k".repeat(255)));
        let too_long = "k".repeat(256);
        for text in ["k", "a\"b", "\"a\"", "\"a\\\"b\"", "\"\"", "\"a", "\"a\"b", "", "\"a\\x\"", "é"] {
            assert_eq!(key.is_match(text), idempotency_key(&one("idempotency-key", text)).is_ok(), "{text}");
        }
        for text in [&most, &quoted, &too_long] {
            assert_eq!(key.is_match(text), idempotency_key(&one("idempotency-key", text)).is_ok(), "{text}");
        }
        for text in ["\"3\"", "\"0\"", "\"03\"", "W/\"3\"", "\"\"", "3", "*", "\"3\", \"4\"", "\"3"] {
            assert_eq!(tag.is_match(text), expected_version(&one("if-match", text)).is_ok(), "{text}");
        }
    }

    #[test]
    fn only_a_flag_is_described_as_valid_without_a_value() {
        for (kind, allowed) in [("boolean", json!(true)), ("integer", Value::Null)] {
            let mut parameter = json!({"name": "any", "in": "query", "schema": {"type": [kind, "null"]}});
            complete_parameter(&mut parameter);
            assert_eq!(parameter["allowEmptyValue"], allowed, "{kind}");
        }
    }

    fn regex(pattern: &str) -> regex_lite::Regex {
        regex_lite::Regex::new(pattern).expect("a pattern")
    }
}
