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

/// Gives each inlined field one schema. utoipa puts the field's description and default into a second part of an `allOf`.
/// That part has the type `object`, so no value would match an inlined enum.
pub fn merge_annotations(value: &mut Value) {
    const ANNOTATIONS: [&str; 3] = ["type", "description", "default"];
    if let Some([Value::Object(inlined), Value::Object(field)]) = value["allOf"].as_array().map(Vec::as_slice)
        && field.keys().all(|key| ANNOTATIONS.contains(&key.as_str()))
    {
        let mut merged = inlined.clone();
        merged.extend(field.clone().into_iter().filter(|(key, _)| key != "type"));
        *value = merged.into();
    }
    match value {
        Value::Object(members) => members.values_mut().for_each(merge_annotations),
        Value::Array(items) => items.iter_mut().for_each(merge_annotations),
        _ => {}
    }
}
