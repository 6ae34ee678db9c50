//! Redaction of secret values.

pub(super) use quorate_runtime::config::REDACTED;

use serde_json::Value;

/// A list whose entries contain secrets. Errors about it do not quote it. Each entry redacts its own secret fields.
pub(super) const TOKENS: &str = "http.tokens";

/// Redacts the secrets in a value. Each field of a table is checked by its own name.
pub(super) fn shown(key: &str, value: Value) -> Value {
    match value {
        Value::Object(members) => {
            members.into_iter().map(|(name, value)| (name.clone(), shown(&name, value))).collect()
        }
        Value::Array(items) => items.into_iter().map(|item| shown(key, item)).collect(),
        Value::Null => Value::Null,
        _ if is_secret(key) => REDACTED.into(),
        Value::String(text) => without_credentials(&text).into(),
        value => value,
    }
}

/// Redacts the user, the password and the query of a URL, which can each be a secret. Other texts stay as they are.
pub(crate) fn without_credentials(text: &str) -> String {
    let Some((scheme, rest)) = text.split_once("://") else { return text.to_owned() };
    // People leave `/`, `?` and `@` in a password unescaped, so only the last `@` ends it.
    let (user, rest) = rest.rsplit_once('@').map_or((String::new(), rest), |(_, rest)| (format!("{REDACTED}@"), rest));
    match rest.split_once('?') {
        Some((place, _)) => format!("{scheme}://{user}{place}?{REDACTED}"),
        None => format!("{scheme}://{user}{rest}"),
    }
}

/// True if the value of `key` must not be printed, whatever its type. It also matches names that only look secret,
/// for the sections of components that do not use [`Secret`].
pub(super) fn is_secret(key: &str) -> bool {
    let leaf = key.rsplit('.').next().unwrap_or(key);
    let path_only = leaf.ends_with("_file") || leaf.ends_with("_dir") || leaf.ends_with("_path");
    !path_only && ["secret", "token", "password", "private_key", "api_key"].iter().any(|word| leaf.contains(word))
}
