//! Reads file, environment and flags, and combines them into one configuration.
//!
//! An empty variable or flag counts as unset, because templates produce such values. If the file sets the same key,
//! that is an error: an operator may have meant to remove the value.

use super::{
    Config, Error, Problem, Source, Sources,
    error::Setting,
    schema::{Kind, Schema},
    secret, validate,
};
use serde_json::{Map, Value};
use std::{
    collections::BTreeMap,
    path::{Path, PathBuf},
};
use toml::de::{DeTable, DeValue};

/// Environment variables with this prefix are configuration.
const ENV_PREFIX: &str = "QUORATE__";
/// At the beginning of a path in a configuration file, this stands for the directory of that file.
pub(crate) const CONFIG_DIR: &str = "{config_dir}/";
/// Keys of earlier releases. Their error must not suggest a similar key.
const REMOVED_KEYS: &[&str] = &["membership.load_period"];

/// A value given on the command line.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Override {
    /// `section.key`
    pub key: String,
    /// As written by the user. Commas separate the items of a list.
    pub value: String,
    /// The flag that set it, as `--name`.
    pub flag: String,
}

impl Override {
    /// Sets `key` (`section.key`) to `value`. Messages name `flag` as the source.
    pub fn new(key: impl Into<String>, value: impl Into<String>, flag: impl Into<String>) -> Self {
        Self { key: key.into(), value: value.into(), flag: flag.into() }
    }
}

/// A configuration with the source of every value.
#[derive(Debug, Clone)]
pub struct Loaded {
    /// The defaults, overridden by the file, the environment and the flags, in this order.
    pub config: Config,
    /// The source of every value that is not a default.
    pub sources: Sources,
}

impl Loaded {
    /// Like [`Config::load`], with the source of each value.
    ///
    /// # Errors
    /// As [`Config::load`].
    pub fn load(
        file: Option<&Path>,
        env: impl Iterator<Item = (String, String)>,
        overrides: impl IntoIterator<Item = Override>,
    ) -> Result<Self, Error> {
        let mut reader = Reader::new();
        if let Some(path) = file {
            reader.file(path)?;
        }
        // Sorted, so that the first problem reported is the same in every run.
        let variables: BTreeMap<_, _> = env.filter(|(name, _)| name.starts_with(ENV_PREFIX)).collect();
        for (name, value) in variables {
            let key = name[ENV_PREFIX.len()..].to_lowercase().replace("__", ".");
            reader.text(&key, value, Source::Env(name));
        }
        for given in overrides {
            reader.text(&given.key, given.value, Source::Flag(given.flag));
        }
        reader.finish()
    }
}

/// The values that a file and flags set, by their keys. Each is checked alone, and no secret is redacted.
#[cfg(feature = "program")]
pub(crate) fn given_values(file: Option<&Path>, overrides: Vec<Override>) -> Result<BTreeMap<String, Value>, Error> {
    let mut reader = Reader::new();
    if let Some(path) = file {
        reader.file(path)?;
    }
    for given in overrides {
        reader.text(&given.key, given.value, Source::Flag(given.flag));
    }
    if reader.problems.is_empty() { Ok(reader.values) } else { Err(Error::Invalid(reader.problems)) }
}

/// True for the text that a template writes if its own variables are unset.
pub(crate) fn is_empty_value(text: &str) -> bool {
    text.chars().all(|c| c.is_whitespace() || c == ',')
}

/// The number of shards of a new cluster with this many nodes, unless `cluster.shards` is set.
pub(crate) fn default_shards(nodes: usize) -> u16 {
    let shards = super::Cluster::default().shards;
    if nodes <= usize::from(shards) { shards } else { 2 * shards }
}

struct Reader {
    schema: Schema,
    /// The given values by their keys. Later sources replace earlier ones.
    values: BTreeMap<String, Value>,
    sources: Sources,
    problems: Vec<Problem>,
}

impl Reader {
    fn new() -> Self {
        Self { schema: Schema::new(), values: BTreeMap::new(), sources: Sources::default(), problems: Vec::new() }
    }

    fn file(&mut self, path: &Path) -> Result<(), Error> {
        let text = quorate_net::files::text::read(path)
            .map_err(|error| Error::Unreadable { path: path.to_owned(), reason: error.to_string() })?;
        let syntax = |error: toml::de::Error| Error::Syntax {
            path: path.to_owned(),
            line: error.span().map_or(1, |span| line_at(&text, span.start)),
            reason: error.message().replace('\n', " "),
        };
        let values: toml::Table = toml::from_str(&text).map_err(syntax)?;
        let spans = DeTable::parse(&text).map_err(syntax)?;
        let mut lines = BTreeMap::new();
        collect_lines("", spans.get_ref(), &text, &mut lines);
        self.table("", &values, path, &lines);
        Ok(())
    }

    fn table(&mut self, prefix: &str, table: &toml::Table, path: &Path, lines: &BTreeMap<String, usize>) {
        for (name, value) in table {
            let key = join(prefix, name);
            let source = Source::File { path: PathBuf::from(path), line: lines.get(&key).copied().unwrap_or(1) };
            match (self.schema.kind(&key), value) {
                (Kind::Section, toml::Value::Table(inner)) => self.table(&key, inner, path, lines),
                (Kind::Section, _) => self.problem(
                    &key,
                    None,
                    source,
                    "is a section, not a value",
                    format!("write `[{key}]` and its keys below"),
                ),
                (Kind::Leaf(_), value) => match serde_json::to_value(value) {
                    Ok(mut json) => {
                        expand_paths(&mut json, path.parent().unwrap_or(path));
                        self.candidates(&key, vec![json], source);
                    }
                    Err(error) => {
                        self.problem(&key, None, source, error.to_string(), "write a plain TOML value".into())
                    }
                },
                (Kind::Unknown, _) => self.unknown(&key, source),
            }
        }
    }

    /// Reads a value given as text. The type of the key's default decides if plain text or parsed TOML is tried
    /// first.
    fn text(&mut self, key: &str, text: String, source: Source) {
        let default = match self.schema.kind(key) {
            Kind::Leaf(default) => default.clone(),
            Kind::Section => {
                let fix = match source {
                    Source::Env(_) => format!("set `{ENV_PREFIX}{}__KEY`", key.to_uppercase()),
                    _ => format!("name one of its keys, as in `{key}.KEY=VALUE`"),
                };
                return self.problem(key, None, source, "is a section, not a key", fix);
            }
            Kind::Unknown => return self.unknown(key, source),
        };
        if is_empty_value(&text) {
            return self.empty(key, source);
        }
        let as_text = Value::String(text.clone());
        let candidates = match (default, parse_toml(&text)) {
            (Value::Array(_), Some(list @ Value::Array(_))) => vec![list],
            (Value::Array(_), _) => vec![comma_list(&text)],
            (Value::String(_) | Value::Null, Some(parsed)) => vec![as_text, parsed],
            (_, Some(parsed)) => vec![parsed, as_text],
            (_, None) => vec![as_text],
        };
        self.candidates(key, candidates, source);
    }

    /// An empty value counts as unset. If the key has a value already, nobody can tell whether it is meant to remove that.
    fn empty(&mut self, key: &str, source: Source) {
        if self.values.contains_key(key) {
            let what = format!("is empty, but also has a value ({})", self.sources.of(key));
            self.problem(key, None, source, what, "remove one of the two".into());
        }
    }

    /// Takes the first of `values` that the key's type accepts.
    fn candidates(&mut self, key: &str, values: Vec<Value>, source: Source) {
        let mut refusal = None;
        for value in values {
            // With defaults for all other keys, an error is about this one.
            match parse([(key.to_owned(), value.clone())].into()).map_err(|error| error.to_string()) {
                Ok(_) => {
                    self.values.insert(key.to_owned(), value);
                    return self.sources.set(key, source);
                }
                // The first reading is the most likely one, so report its error.
                Err(reason) => refusal = refusal.or(Some((value, reason))),
            }
        }
        if let Some((value, reason)) = refusal {
            let fix = self.example(key);
            // A type error quotes the value.
            let quotes = secret::is_secret(key) && key != secret::TOKENS;
            let reason = if quotes { "not a value of the right type".into() } else { reason };
            self.problem(key, Some(value.to_string()), source, reason, fix);
        }
    }

    fn example(&self, key: &str) -> String {
        match self.schema.kind(key) {
            Kind::Leaf(_) if key == secret::TOKENS => {
                r#"write each as { name = "ops", role = "admin", token_file = "/etc/quorate/tokens/ops" }"#.into()
            }
            Kind::Leaf(Value::Null) => "leave it out, or give a value of the right type".into(),
            Kind::Leaf(default) => format!("write it like the default, {default}"),
            _ => "remove it".into(),
        }
    }

    fn unknown(&mut self, key: &str, source: Source) {
        if REMOVED_KEYS.contains(&key) {
            return self.problem(key, None, source, "this release has no such key", "remove it".into());
        }
        let fix = match (self.schema.nearest(key), &source) {
            (Some(near), Source::Env(_)) => {
                format!("did you mean `{ENV_PREFIX}{}`?", near.to_uppercase().replace('.', "__"))
            }
            (Some(near), _) => format!("did you mean `{near}`?"),
            (None, _) => "remove it (`quorate config show` lists every key)".into(),
        };
        self.problem(key, None, source, "unknown key", fix);
    }

    fn problem(&mut self, key: &str, value: Option<String>, source: Source, what: impl Into<String>, fix: String) {
        let setting = Setting { key: key.to_owned(), value, source };
        self.problems.push(Problem::new(vec![setting], what, fix));
    }

    fn finish(self) -> Result<Loaded, Error> {
        if !self.problems.is_empty() {
            return Err(Error::Invalid(self.problems));
        }
        // Each value was accepted alone, and the types do not depend on each other.
        let mut config = parse(self.values).map_err(|error| {
            let setting = Setting { key: "configuration".into(), value: None, source: Source::Default };
            Error::Invalid(vec![Problem::new(vec![setting], error.to_string(), "correct the value it names")])
        })?;
        if self.sources.of("cluster.shards") == Source::Default {
            config.cluster.shards = default_shards(config.node.seeds.len());
        }
        validate::check(&config, &self.sources)?;
        Ok(Loaded { config, sources: self.sources })
    }
}

fn parse(values: BTreeMap<String, Value>) -> serde_json::Result<Config> {
    let mut tree = Map::new();
    for (key, value) in values {
        insert(&mut tree, &key, value);
    }
    serde_json::from_value(tree.into())
}

fn expand_paths(value: &mut Value, config_dir: &Path) {
    match value {
        Value::String(text) => {
            if let Some(rest) = text.strip_prefix(CONFIG_DIR) {
                *text = config_dir.join(rest).to_string_lossy().into_owned();
            }
        }
        Value::Array(items) => items.iter_mut().for_each(|item| expand_paths(item, config_dir)),
        Value::Object(members) => members.values_mut().for_each(|member| expand_paths(member, config_dir)),
        _ => {}
    }
}

fn collect_lines(prefix: &str, table: &DeTable<'_>, text: &str, into: &mut BTreeMap<String, usize>) {
    for (name, value) in table {
        let key = join(prefix, name.get_ref());
        into.insert(key.clone(), line_at(text, name.span().start));
        if let DeValue::Table(inner) = value.get_ref() {
            collect_lines(&key, inner, text, into);
        }
    }
}

/// The 1-based line of a byte offset.
fn line_at(text: &str, offset: usize) -> usize {
    text.bytes().take(offset).filter(|byte| *byte == b'\n').count() + 1
}

fn join(prefix: &str, name: &str) -> String {
    if prefix.is_empty() { name.to_owned() } else { format!("{prefix}.{name}") }
}

fn insert(tree: &mut Map<String, Value>, key: &str, value: Value) {
    match key.split_once('.') {
        None => {
            tree.insert(key.to_owned(), value);
        }
        Some((section, rest)) => {
            let inner = tree.entry(section).or_insert_with(|| Value::Object(Map::new()));
            if let Value::Object(inner) = inner {
                insert(inner, rest, value);
            }
        }
    }
}

fn parse_toml(text: &str) -> Option<Value> {
    let table: toml::Table = toml::from_str(&format!("value = {text}")).ok()?;
    table.get("value").and_then(|value| serde_json::to_value(value).ok())
}

fn comma_list(text: &str) -> Value {
    text.split(',').map(str::trim).filter(|item| !item.is_empty()).map(|item| Value::String(item.into())).collect()
}
