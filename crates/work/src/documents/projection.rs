//! Leaves only some fields of a document. Their values stay as they were written.

use crate::json::{JsonText, raw};

/// Maximum number of fields that a request names.
pub const PROJECTED_MAX: usize = 100;

/// The names to keep in an object, each with the projection of its value. `None` keeps the whole value.
#[derive(Debug, Default)]
pub struct Projection(Vec<(String, Option<Projection>)>);

impl Projection {
    /// Adds a field. Dots name nested fields.
    pub fn add(&mut self, field: &str) {
        let (name, nested) = field.split_once('.').map_or((field, None), |(name, nested)| (name, Some(nested)));
        let at = self.0.iter().position(|(known, _)| known == name).unwrap_or_else(|| {
            self.0.push((name.to_owned(), Some(Self::default())));
            self.0.len() - 1
        });
        match (nested, &mut self.0[at].1) {
            (Some(nested), Some(inner)) => inner.add(nested),
            (_, inner) => *inner = None,
        }
    }

    /// The result is `{}` if the document has none of the fields.
    pub fn apply(&self, document: &JsonText) -> JsonText {
        JsonText::from_checked(self.of_object(document.as_str()).unwrap_or_else(|| "{}".to_owned()))
    }

    /// `None` if the value is no object, or has none of the fields.
    fn of_object(&self, json: &str) -> Option<String> {
        let fields = raw::fields(json).ok()?;
        let kept = self.0.iter().filter_map(|(name, inner)| {
            let value = raw::value_of(&fields, name)?;
            let value = match inner {
                None => value.to_owned(),
                Some(inner) if value.starts_with('[') => inner.of_array(value)?,
                Some(inner) => inner.of_object(value)?,
            };
            Some(format!("{}:{value}", serde_json::Value::from(name.as_str())))
        });
        let kept: Vec<String> = kept.collect();
        (!kept.is_empty()).then(|| format!("{{{}}}", kept.join(",")))
    }

    /// An element without the fields becomes `{}`, so that the others keep their positions.
    fn of_array(&self, json: &str) -> Option<String> {
        let elements: Vec<_> = raw::elements(json).ok()?.into_iter().map(|json| self.of_object(json)).collect();
        let texts: Vec<&str> = elements.iter().map(|element| element.as_deref().unwrap_or("{}")).collect();
        elements.iter().any(Option::is_some).then(|| format!("[{}]", texts.join(",")))
    }
}
