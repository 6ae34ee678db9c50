//! Tests of the whole description: that of the shop, with the routes of a node.

mod access;

use super::*;
use serde_json::Value;

fn described() -> Value {
    serde_json::from_str(whole()).expect("well-formed JSON")
}

fn operations(document: &Value) -> impl Iterator<Item = (String, &Value)> {
    document["paths"].as_object().expect("paths").iter().flat_map(|(path, methods)| {
        let methods = methods.as_object().expect("methods").iter();
        methods.map(move |(method, operation)| (format!("{method} {path}"), operation))
    })
}

fn references(value: &Value, found: &mut Vec<String>) {
    match value {
        Value::Object(members) => {
            found.extend(members.get("$ref").and_then(Value::as_str).map(str::to_owned));
            members.values().for_each(|member| references(member, found));
        }
        Value::Array(items) => items.iter().for_each(|item| references(item, found)),
        _ => {}
    }
}

#[test]
fn every_reference_leads_somewhere() {
    let document = described();
    let mut found = Vec::new();
    references(&document, &mut found);
    assert!(found.len() > 20, "{found:?}");
    for reference in found {
        let pointer = reference.strip_prefix('#').expect("a local reference");
        assert!(document.pointer(pointer).is_some(), "{reference}");
    }
}

#[test]
fn operation_ids_are_unique_and_operations_are_tagged_and_explained() {
    let document = described();
    let mut ids = std::collections::BTreeSet::new();
    for (name, operation) in operations(&document) {
        let id = operation["operationId"].as_str().unwrap_or_else(|| panic!("{name}: no id"));
        assert!(ids.insert(id.to_owned()), "{name}: {id} is taken");
        assert!(operation["tags"][0].is_string(), "{name}: no tag");
        assert!(operation["summary"].is_string(), "{name}: no summary");
    }
}

#[test]
fn every_route_of_the_shop_describes_its_problems_and_its_body_has_an_example() {
    let document = described();
    for (name, operation) in operations(&document).filter(|(name, _)| name.contains(" /v1/")) {
        let responses = operation["responses"].as_object().expect("responses");
        for status in ["400", "404", "429", "503"] {
            let expected = status != "404" || name.contains('{');
            assert_eq!(responses.contains_key(status), expected, "{name}: {status}");
        }
        if let Some(body) = operation["requestBody"]["content"]["application/json"].as_object() {
            let named = body["schema"]["$ref"].as_str().unwrap_or_default().trim_start_matches('#').to_owned();
            let schema = document.pointer(&named).unwrap_or(&Value::Null);
            let examples = schema.get("example").or_else(|| schema.get("examples"));
            assert!(body.contains_key("example") || examples.is_some(), "{name}: no example");
            assert!(responses.contains_key("422") && responses.contains_key("504"), "{name}");
        }
    }
}

/// Adds the places below `schema` where a number lacks a minimum or a maximum. Follows references.
fn open_ended(document: &Value, schema: &Value, place: &str, found: &mut Vec<String>) {
    if let Some(reference) = schema["$ref"].as_str() {
        let pointer = reference.trim_start_matches('#');
        return open_ended(document, document.pointer(pointer).expect("a schema"), place, found);
    }
    let is_number = ["integer", "number"].iter().any(|number| match &schema["type"] {
        Value::Array(types) => types.contains(&Value::from(*number)),
        one => one == number,
    });
    let has = |bounds: [&str; 2]| bounds.iter().any(|bound| schema[bound].is_number());
    if is_number && !(has(["minimum", "exclusiveMinimum"]) && has(["maximum", "exclusiveMaximum"])) {
        found.push(place.to_owned());
    }
    for member in schema["properties"].as_object().into_iter().flatten() {
        open_ended(document, member.1, &format!("{place}.{}", member.0), found);
    }
    for (at, item) in ["oneOf", "anyOf", "allOf"].iter().flat_map(|any| schema[any].as_array()).flatten().enumerate() {
        open_ended(document, item, &format!("{place}({at})"), found);
    }
    for inner in ["items", "additionalProperties"].iter().filter_map(|inner| schema.get(inner)) {
        open_ended(document, inner, &format!("{place}[]"), found);
    }
}

#[test]
fn every_number_that_a_request_carries_has_its_bounds() {
    let document = described();
    let (mut bodies, mut found) = (0, Vec::new());
    for (name, operation) in operations(&document) {
        if let Some(body) = operation["requestBody"]["content"]["application/json"].get("schema") {
            bodies += 1;
            open_ended(&document, body, &name, &mut found);
        }
        for parameter in operation["parameters"].as_array().into_iter().flatten() {
            let place = format!("{name} {}", parameter["name"]);
            open_ended(&document, &parameter["schema"], &place, &mut found);
        }
    }
    assert!(bodies > 15, "{bodies}");
    assert_eq!(found, Vec::<String>::new());

    let open = serde_json::json!({"oneOf": [{"type": ["null", "integer"], "maximum": 5}, {"type": "string"}]});
    open_ended(&document, &open, "here", &mut found);
    assert_eq!(found, ["here(0)"]);
}

fn example<T: serde::de::DeserializeOwned>(schema: &str) -> T {
    let example = described()["components"]["schemas"][schema]["example"].clone();
    serde_json::from_value(example).expect("an example that the route takes")
}

#[test]
fn examples_of_reservations_are_bodies_that_the_routes_take() {
    use crate::reservation::{ExtendReservation, MakeReservation};
    assert!(example::<MakeReservation>("MakeReservation").validate().is_ok());
    assert!(example::<ExtendReservation>("ExtendReservation").validate().is_ok());
}

#[test]
fn examples_of_bodies_are_bodies_that_the_routes_take() {
    use crate::{
        AdjustStock, CreatePayment, PutStock,
        order::api::draft::OrderDraft,
        payment,
        webhooks::{CreateEndpoint, RotateSecret, SendEvents, UpdateEndpoint},
    };
    assert!(example::<OrderDraft>("PlaceOrder").validate().is_ok());
    assert!(example::<CreatePayment>("CreatePayment").validate(1).is_ok());
    assert!(example::<payment::PartOfPayment>("PartOfPayment").validate().is_ok_and(|amount| amount.is_some()));
    let _: payment::VoidPayment = example("VoidPayment");
    assert!(example::<PutStock>("PutStock").validate().is_ok());
    assert!(example::<AdjustStock>("AdjustStock").validate().is_ok());
    assert!(example::<CreateEndpoint>("CreateWebhookEndpoint").validate().is_ok());
    assert!(example::<UpdateEndpoint>("UpdateWebhookEndpoint").validate().is_ok());
    assert!(example::<RotateSecret>("RotateWebhookSecret").validate().is_ok());
    assert!(example::<SendEvents>("SendWebhookEvents").validate().is_ok());
}

#[test]
fn every_status_of_an_order_is_described() {
    let described = described()["components"]["schemas"]["Order"]["properties"]["status"]["enum"].clone();
    let known: Vec<_> = crate::order::Status::ALL.iter().map(|status| status.name()).collect();
    assert_eq!(described, serde_json::json!(known));
}

#[test]
fn every_status_of_a_reservation_is_described() {
    let described = described()["components"]["schemas"]["OwnReservation"]["properties"]["status"]["enum"].clone();
    assert_eq!(described, serde_json::json!(crate::reservation::Status::ALL.map(|status| status.name())));
}

#[test]
fn every_status_that_orders_are_listed_by_is_described() {
    let document = described();
    let parameters = document["paths"]["/v1/orders"]["get"]["parameters"].as_array().expect("parameters").clone();
    let status = parameters.iter().find(|parameter| parameter["name"] == "status").expect("described");
    let described = serde_json::to_string(&status["schema"]).expect("JSON");
    for known in crate::order::Status::ALL {
        assert!(described.contains(&format!("\"{known}\"")), "{known}: {described}");
    }
}

#[test]
fn every_status_of_a_payment_is_described() {
    let described = described()["components"]["schemas"]["Payment"]["properties"]["status"]["enum"].clone();
    let known: Vec<_> = crate::payment::Status::ALL.iter().map(|status| status.name()).collect();
    assert_eq!(described, serde_json::json!(known));
}

#[test]
fn every_problem_of_every_route_is_described_with_its_media_type() {
    let document = described();
    for (name, operation) in operations(&document) {
        for (status, response) in operation["responses"].as_object().expect("responses") {
            assert!(status.parse::<u16>().is_ok(), "{name}: {status} would describe anything");
            let Some(reference) = response["$ref"].as_str() else { continue };
            assert_eq!(reference, format!("#/components/responses/Problem{status}"), "{name}");
            let content = &document.pointer(&reference[1..]).expect("there")["content"];
            assert!(content.get("application/problem+json").is_some(), "{name}: {content}");
        }
    }
}

#[test]
fn every_write_of_the_shop_describes_its_receipt() {
    let document = described();
    let mut writes = 0;
    for (name, operation) in operations(&document).filter(|(name, _)| name.contains(" /v1/")) {
        let responses = operation["responses"].as_object().expect("responses");
        let good = responses.iter().find(|(status, _)| status.starts_with('2')).expect("a good answer").1;
        let described = good["headers"].get("x-receipt").is_some();
        assert_eq!(described, !name.starts_with("get "), "{name}");
        writes += usize::from(described);
    }
    assert!(writes >= 13, "{writes}");
}

#[test]
fn every_route_that_the_console_calls_is_described() {
    let mut called = 0;
    for script in crate::app(&crate::gateway::Options::default()).console {
        // Every second part of the text is between quotes.
        for text in script.split('"').skip(1).step_by(2) {
            let Some((method, path)) = text.split_once(' ').filter(|(_, path)| path.starts_with('/')) else { continue };
            assert!(described()["paths"][path][method.to_lowercase()].is_object(), "{text} is no route");
            called += 1;
        }
    }
    assert!(called >= 15, "{called}");
}
