//! Adds the description of a program's own app to that of the node.

use serde_json::{Map, Value};

const SCHEMAS: &str = "/components/schemas";
const REFERENCE: &str = "#/components/schemas/";

/// A schema of `own` gets the prefix `App` if `whole` has another one with its name.
pub fn add(whole: &mut Value, mut own: Value) {
    // A renamed reference changes the schemas that contain it.
    while let Some(name) = clashing_name(whole, &own) {
        let is_taken =
            |name: &str| [&*whole, &own].iter().any(|of| schemas(of).is_some_and(|all| all.contains_key(name)));
        let mut free = format!("App{name}");
        while is_taken(&free) {
            free.insert_str(0, "App");
        }
        redirect(&mut own, &format!("{REFERENCE}{name}"), &format!("{REFERENCE}{free}"));
        if let Some(Value::Object(all)) = own.pointer_mut(SCHEMAS)
            && let Some(schema) = all.remove(&name)
        {
            all.insert(free, schema);
        }
    }
    merge(whole, own);
}

fn schemas(description: &Value) -> Option<&Map<String, Value>> {
    description.pointer(SCHEMAS)?.as_object()
}

fn clashing_name(whole: &Value, own: &Value) -> Option<String> {
    let taken = schemas(whole)?;
    let clashes = |(name, schema): &(&String, &Value)| taken.get(*name).is_some_and(|other| other != *schema);
    schemas(own)?.iter().find(clashes).map(|(name, _)| name.clone())
}

fn redirect(value: &mut Value, from: &str, to: &str) {
    match value {
        Value::String(text) if text == from => to.clone_into(text),
        Value::Array(items) => items.iter_mut().for_each(|item| redirect(item, from, to)),
        Value::Object(members) => members.values_mut().for_each(|member| redirect(member, from, to)),
        _ => {}
    }
}

/// Adds what `whole` lacks.
fn merge(whole: &mut Value, own: Value) {
    match (whole, own) {
        (Value::Object(whole), Value::Object(own)) => {
            own.into_iter().for_each(|(name, member)| merge(whole.entry(name).or_insert(Value::Null), member));
        }
        (Value::Array(whole), Value::Array(own)) => {
            let is_same = |a: &Value, b: &Value| a == b || (a["name"].is_string() && a["name"] == b["name"]);
            let added: Vec<_> = own.into_iter().filter(|item| !whole.iter().any(|has| is_same(has, item))).collect();
            whole.extend(added);
        }
        (whole @ Value::Null, own) => *whole = own,
        _ => {}
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::json;

    fn description(path: &str, field: &str) -> Value {
        let to = |name: &str| json!({"$ref": format!("{REFERENCE}{name}")});
        let schemas = json!({"Page": to("Payment"), "Payment": {"required": [field]}, "Same": {"type": "string"}});
        json!({"paths": {path: to("Page")}, "components": {"schemas": schemas}, "tags": [{"name": "both"}]})
    }

    #[test]
    fn both_sides_keep_their_schemas_and_share_equal_ones() {
        let mut whole = description("/v1/payments", "status");
        add(&mut whole, description("/v1/mine", "iban"));
        let follow = |from: &Value| whole.pointer(&from["$ref"].as_str().expect("a reference")[1..]).expect("a schema");
        let field = |path: &str| &follow(follow(&whole["paths"][path]))["required"];
        assert_eq!((field("/v1/payments"), field("/v1/mine")), (&json!(["status"]), &json!(["iban"])));
        assert_eq!(schemas(&whole).expect("schemas").len(), 5);
        assert_eq!(whole["tags"], json!([{"name": "both"}]));
    }
}
