//! utoipa describes `#[serde(flatten)]` with `allOf`. Client generators refuse that if one of the parts is an enum.

use serde_json::{Map, Value, json};

/// One object with the fields of all parts of `schema`. A field of an enum is required only if all variants require it.
pub fn as_object(schema: &Value, schemas: &Value) -> Value {
    if let Some((_, name)) = schema["$ref"].as_str().and_then(|path| path.rsplit_once('/')) {
        return as_object(&schemas[name], schemas);
    }
    let Some(parts) = schema["allOf"].as_array().or(schema["oneOf"].as_array()) else { return schema.clone() };
    let parts: Vec<Value> = parts.iter().map(|part| as_object(part, schemas)).collect();
    let mut properties = Map::new();
    for (name, property) in parts.iter().filter_map(|part| part["properties"].as_object()).flatten() {
        match properties.get_mut(name).and_then(|known| known.get_mut("enum")?.as_array_mut()) {
            // Each variant has one value of the tag.
            Some(tags) => tags.extend(property["enum"].as_array().into_iter().flatten().cloned()),
            None => _ = properties.insert(name.clone(), property.clone()),
        }
    }
    let is_required = |name: &&String| {
        let by = |part: &Value| part["required"].as_array().is_some_and(|names| names.contains(&json!(name)));
        if schema["allOf"].is_array() { parts.iter().any(by) } else { parts.iter().all(by) }
    };
    let required: Vec<_> = properties.keys().filter(is_required).collect();
    let mut object = json!({"type": "object", "required": required, "properties": properties});
    if let Some(description) = schema.get("description") {
        object["description"] = description.clone();
    }
    object
}

/// Replaces a `oneOf` of a single enum by that enum. utoipa describes an inlined field so if it has a doc comment.
pub fn unwrap_enum(property: &mut Map<String, Value>) {
    let Some([Value::Object(only)]) = property.get("oneOf").and_then(Value::as_array).map(Vec::as_slice) else {
        return;
    };
    if only.contains_key("enum") {
        let mut unwrapped = only.clone();
        property.remove("oneOf");
        // The field's own description replaces that of its type.
        unwrapped.append(property);
        *property = unwrapped;
    }
}
