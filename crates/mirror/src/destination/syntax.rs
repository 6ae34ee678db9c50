//! Splits the text of `--to` into parameters. No error quotes the text, because it can contain a password.

use crate::error::Error;
use percent_encoding::percent_decode_str;

/// Names and values, in the order of the text. A password need not be UTF-8.
pub(super) type Parameters = Vec<(String, Vec<u8>)>;

const NEEDS_ESCAPES: &str = "a name or a password in it needs %40 for @, %2F for /, and %3F for ?";

pub(super) fn parse(text: &str) -> Result<Parameters, Error> {
    let first_name = text.split('=').next().unwrap_or_default();
    match text.strip_prefix("postgresql://").or_else(|| text.strip_prefix("postgres://")) {
        Some(rest) => url(rest),
        None if first_name.contains([':', '/', '@']) => Err(bad("it does not start with postgresql://")),
        None if text.contains('=') => pairs(text),
        None if text.trim().is_empty() => Err(bad("it is empty")),
        None => Ok(vec![("dbname".into(), text.into())]),
    }
}

pub(super) fn bad(reason: &str) -> Error {
    Error::Usage(format!("--to cannot be used: {reason}; write it as postgresql://user:password@host:5432/database"))
}

fn url(text: &str) -> Result<Parameters, Error> {
    // libpq ends the credentials at a slash. The mirror also accepts a slash in a password.
    let are_credentials = |before: &str| !before.contains('/') || (before.contains(':') && !before.contains('?'));
    let (credentials, rest) = text.split_once('@').filter(|(before, _)| are_credentials(before)).unwrap_or(("", text));
    let (user, password) = credentials.split_once(':').unwrap_or((credentials, ""));
    let (rest, query) = rest.split_once('?').unwrap_or((rest, ""));
    // The rest of such a password would be taken for the host or the database, which messages show.
    if !password.is_empty() && rest.contains('@') {
        return Err(bad(NEEDS_ESCAPES));
    }
    let (addresses, database) = rest.split_once('/').unwrap_or((rest, ""));
    let (hosts, ports): (Vec<_>, Vec<_>) = addresses.split(',').map(address).collect::<Result<_, _>>()?;
    let (hosts, ports) = (hosts.join(","), ports.join(","));
    // The password is not the last part, so an unknown parameter at the start of the query can be named.
    let parts = [("password", password), ("user", user), ("host", &hosts), ("port", &ports), ("dbname", database)];
    let mut parameters = Parameters::new();
    for (name, value) in parts.into_iter().filter(|(_, value)| !value.is_empty()) {
        parameters.push((name.into(), percent_decode_str(value).collect()));
    }
    for parameter in query.split('&').filter(|parameter| !parameter.is_empty()) {
        let (name, value) = parameter.split_once('=').ok_or_else(|| bad("one of its parameters has no ="))?;
        parameters.push((percent_decode_str(name).decode_utf8_lossy().into(), percent_decode_str(value).collect()));
    }
    Ok(parameters)
}

/// Splits `host:port` or `[IPv6 address]:port`. Either part may be empty.
fn address(text: &str) -> Result<(&str, &str), Error> {
    let Some(rest) = text.strip_prefix('[') else { return Ok(text.split_once(':').unwrap_or((text, ""))) };
    let parts = rest.split_once("]:").or_else(|| Some((rest.strip_suffix(']')?, "")));
    parts.filter(|(host, _)| !host.is_empty()).ok_or_else(|| bad("its host is no IPv6 address in square brackets"))
}

/// Reads `name=value name = 'a value'`.
fn pairs(mut text: &str) -> Result<Parameters, Error> {
    let mut parameters = Parameters::new();
    while !text.trim().is_empty() {
        let pair = text.split_once('=').filter(|(name, _)| !name.trim().contains(char::is_whitespace));
        let (name, rest) =
            pair.ok_or_else(|| bad("one of its words has no =, or a value with spaces has no quotes"))?;
        let (value, rest) = value(rest.trim_start())?;
        parameters.push((name.trim().into(), value.into()));
        text = rest;
    }
    Ok(parameters)
}

/// Returns the value that `text` starts with, and the text after it.
fn value(text: &str) -> Result<(String, &str), Error> {
    let is_quoted = text.starts_with('\'');
    let (mut value, mut characters) = (String::new(), text[usize::from(is_quoted)..].chars());
    loop {
        match characters.next() {
            Some('\\') => value.extend(characters.next()),
            Some('\'') if is_quoted => break,
            Some(space) if space.is_ascii_whitespace() && !is_quoted => break,
            Some(other) => value.push(other),
            None if is_quoted => return Err(bad("one of its quotes is not closed")),
            None => break,
        }
    }
    Ok((value, characters.as_str()))
}
