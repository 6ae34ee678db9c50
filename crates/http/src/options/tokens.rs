//! `http.tokens`: the entries as they are written in the configuration.
//!
//! They are parsed by hand and not by serde's macros, so that no error message quotes a possible secret:
//! if an operator confuses two fields, the token must not appear in a log.

use super::Role;
use quorate_runtime::config::{Invalid, Secret};
use ring::digest;
use serde::{Deserialize, Deserializer, Serialize, de::Error};
use serde_json::{Map, Value};
use std::{
    collections::{BTreeMap, BTreeSet},
    path::{Path, PathBuf},
};

/// Minimum length of a token, in characters.
pub(crate) const LEN_MIN: usize = 16;
/// Maximum length of a token, in characters. A longer one is not compared.
pub(crate) const LEN_MAX: usize = 512;
/// Maximum number of tokens. Each request is compared with all of them.
const TOKENS_MAX: usize = 64;
/// Maximum length of a name. The output of `openssl rand -hex 16` is longer, so a token in the place of a
/// name is an error and is not quoted.
const NAME_LEN_MAX: usize = 31;
const MEMBERS: [&str; 5] = ["name", "role", "token", "token_file", "sha256"];
const MAKE: &str = "make one with `openssl rand -hex 32`";

pub(crate) type Digest = [u8; digest::SHA256_OUTPUT_LEN];

/// An access token: its name, its role, and either its text, its file or its digest.
#[derive(Debug, Clone, PartialEq, Serialize)]
pub struct TokenOptions {
    /// Unique. Logs show this name instead of the token.
    pub name: String,
    /// The rights of requests with this token.
    pub role: Role,
    /// The token itself: at least 16 characters of `A-Z a-z 0-9 - . _ ~ + /`, optionally followed by `=`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub token: Option<Secret>,
    /// A file that contains the token, instead of `token`. Surrounding white space is ignored.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub token_file: Option<PathBuf>,
    /// The SHA-256 of the token in hexadecimal, instead of `token`. No node then stores the token itself.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub sha256: Option<Secret>,
}

fn invalid(what: String, fix: impl Into<String>) -> Invalid {
    Invalid::new(&["http.tokens"], what, fix)
}

impl TokenOptions {
    /// An entry with the text of its token.
    pub fn new(name: impl Into<String>, role: Role, token: impl Into<String>) -> Self {
        Self { name: name.into(), role, token: Some(Secret::new(token)), token_file: None, sha256: None }
    }

    fn read(written: Value) -> Result<Self, String> {
        match written {
            Value::String(text) => Self::read_text(&text),
            Value::Object(members) => Self::read_table(&members),
            _ => Err("is neither a table nor NAME:ROLE:FILE".into()),
        }
    }

    /// Reads `NAME:ROLE:FILE`, the form for environment variables and flags, where commas separate the
    /// entries of a list.
    fn read_text(text: &str) -> Result<Self, String> {
        let mut parts = text.splitn(3, ':').map(str::trim);
        match (parts.next(), parts.next(), parts.next()) {
            (Some(name), Some(role), Some(file)) if !file.is_empty() => {
                let (name, role) = (name.to_owned(), self::role(role)?);
                Ok(Self { name, role, token: None, token_file: Some(file.into()), sha256: None })
            }
            _ => Err("is not NAME:ROLE:FILE".into()),
        }
    }

    fn read_table(members: &Map<String, Value>) -> Result<Self, String> {
        if let Some(unknown) = members.keys().find(|key| !MEMBERS.contains(&key.as_str())) {
            return Err(format!("has an unknown key `{unknown}`"));
        }
        let text = |key: &str| match members.get(key) {
            None => Ok(None),
            Some(Value::String(text)) => Ok(Some(text.clone())),
            Some(_) => Err(format!("has a `{key}` that is not text")),
        };
        let needed = |key: &str| text(key)?.ok_or_else(|| format!("has no `{key}`"));
        Ok(Self {
            name: needed("name")?,
            role: role(&needed("role")?)?,
            token: text("token")?.map(Secret::new),
            token_file: text("token_file")?.map(PathBuf::from),
            sha256: text("sha256")?.map(Secret::new),
        })
    }

    /// The first problem that can be found without opening a file.
    fn problem(&self) -> Option<Invalid> {
        let name = &self.name;
        if let Err(fix) = check_name(name) {
            return Some(invalid("an invalid `name`".into(), fix));
        }
        match (&self.token, &self.token_file, &self.sha256) {
            (Some(token), None, None) => {
                unusable(token.expose()).map(|why| invalid(format!("the token of `{name}` {why}"), MAKE))
            }
            (None, Some(_), None) => None,
            (None, None, Some(hex)) if unhex(hex.expose()).is_some() => None,
            (None, None, Some(_)) => Some(invalid(
                format!("the `sha256` of `{name}` is not 64 hexadecimal digits"),
                "give what `printf %s TOKEN | sha256sum` prints before the blank",
            )),
            _ => {
                let fix = "give exactly one of `token`, `token_file` and `sha256`";
                Some(invalid(format!("`{name}` has no token, or more than one"), fix))
            }
        }
    }

    /// The digest of the token. Reads the file if the token is in one.
    pub(crate) fn digest(&self) -> Result<Digest, Invalid> {
        match self.problem() {
            Some(problem) => Err(problem),
            None => match (&self.token_file, self.digest_here()) {
                (Some(path), _) => self.digest_of_file(path),
                (None, Some(digest)) => Ok(digest),
                (None, None) => Err(invalid(format!("`{}` has no token", self.name), MAKE)),
            },
        }
    }

    /// The digest of a token that is in the configuration itself.
    fn digest_here(&self) -> Option<Digest> {
        let of_token = self.token.as_ref().map(|token| sha256(token.expose().as_bytes()));
        of_token.or_else(|| unhex(self.sha256.as_ref()?.expose()))
    }

    fn digest_of_file(&self, path: &Path) -> Result<Digest, Invalid> {
        // A value that is not a path may be the token itself.
        let shown = match path.components().count() {
            0 | 1 => "which is not shown, having no `/`".into(),
            _ => path.display().to_string(),
        };
        let blame = |why: String| format!("the `token_file` of `{}`, {shown}: {why}", self.name);
        let text = quorate_net::files::text::read(path)
            .map_err(|error| invalid(blame(error.to_string()), "give a file that this user may read"))?;
        let token = text.trim();
        match unusable(token) {
            None => Ok(sha256(token.as_bytes())),
            Some(why) => Err(invalid(blame(why.into()), format!("{MAKE} > FILE"))),
        }
    }
}

/// All problems of a list that can be found without opening a file.
#[must_use]
pub fn problems(tokens: &[TokenOptions]) -> Vec<Invalid> {
    let mut found: Vec<Invalid> = tokens.iter().filter_map(TokenOptions::problem).collect();
    if tokens.len() > TOKENS_MAX {
        found.push(invalid(format!("{} are too many", tokens.len()), format!("keep at most {TOKENS_MAX}")));
    }
    let mut names = BTreeSet::new();
    let twice = tokens.iter().filter(|token| !names.insert(&token.name));
    found.extend(twice.map(|token| {
        invalid(format!("the name `{}` is used twice", token.name), "give each token its own name, as in `shop-2`")
    }));
    found.extend(same(tokens.iter().filter_map(|token| Some((token, token.digest_here()?)))));
    found
}

/// Finds a token that has two names: it would be unclear which role counts.
pub(crate) fn same<'a>(digests: impl Iterator<Item = (&'a TokenOptions, Digest)>) -> Option<Invalid> {
    let mut seen: BTreeMap<Digest, &str> = BTreeMap::new();
    for (token, digest) in digests {
        if let Some(first) = seen.insert(digest, &token.name) {
            return Some(invalid(format!("`{first}` and `{}` are the same token", token.name), MAKE));
        }
    }
    None
}

/// Reads the list.
///
/// # Errors
/// Describes the error, and quotes nothing of the entry except its position in the list.
pub fn read_list<'de, D: Deserializer<'de>>(deserializer: D) -> Result<Vec<TokenOptions>, D::Error> {
    let Value::Array(entries) = Value::deserialize(deserializer)? else {
        return Err(D::Error::custom("is not a list"));
    };
    let entries = entries.into_iter().enumerate();
    let read =
        |(at, entry)| TokenOptions::read(entry).map_err(|why| D::Error::custom(format!("entry {} {why}", at + 1)));
    entries.map(read).collect()
}

/// Checks the name of a token. The error says how to write one.
pub fn check_name(name: &str) -> Result<(), &'static str> {
    let good = |c: char| c.is_ascii_lowercase() || c.is_ascii_digit() || "-_.".contains(c);
    if name.is_empty() || name.len() > NAME_LEN_MAX || !name.chars().all(good) {
        return Err("use 1 to 31 of a-z, 0-9, `-`, `_`, `.`");
    }
    Ok(())
}

/// The SHA-256 of a token in hexadecimal, with small letters.
pub fn hash(token: &[u8]) -> String {
    let digits = sha256(token).into_iter().flat_map(|byte| [byte >> 4, byte & 15]);
    digits.filter_map(|digit| char::from_digit(digit.into(), 16)).collect()
}

fn role(name: &str) -> Result<Role, String> {
    Role::parse(name).ok_or_else(|| "has a `role` other than `metrics`, `read`, `write` and `admin`".into())
}

/// Checks that a header can carry the token (RFC 6750) and that it is hard to guess. Returns the reason if not.
fn unusable(token: &str) -> Option<&'static str> {
    let bare = token.trim_end_matches('=');
    let good = |byte: u8| byte.is_ascii_alphanumeric() || b"-._~+/".contains(&byte);
    if token.len() < LEN_MIN {
        Some("has fewer than 16 characters")
    } else if token.len() > LEN_MAX {
        Some("has more than 512 characters")
    } else if bare.is_empty() || !bare.bytes().all(good) {
        Some("may contain only A-Z a-z 0-9 - . _ ~ + /, and = at its end")
    } else {
        None
    }
}

pub(crate) fn sha256(bytes: &[u8]) -> Digest {
    let mut of = Digest::default();
    of.copy_from_slice(digest::digest(&digest::SHA256, bytes).as_ref());
    of
}

pub(crate) fn unhex(text: &str) -> Option<Digest> {
    let mut digest = Digest::default();
    if text.len() != 2 * digest.len() || !text.bytes().all(|byte| byte.is_ascii_hexdigit()) {
        return None;
    }
    for (at, byte) in digest.iter_mut().enumerate() {
        *byte = u8::from_str_radix(&text[2 * at..2 * at + 2], 16).ok()?;
    }
    Some(digest)
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::json;

    const TOKEN: &str = "0123456789abcdef0123";
    /// `printf %s 0123456789abcdef0123 | sha256sum`
    const SHA256: &str = "1bd8fd47297046f993e608e398d5905b00a33e163c6b1172dd38887fed05ed6a";

    fn read(list: Value) -> Result<Vec<TokenOptions>, String> {
        read_list(list).map_err(|error: serde_json::Error| error.to_string())
    }

    fn blamed(tokens: &[TokenOptions]) -> String {
        problems(tokens).iter().map(ToString::to_string).collect::<Vec<_>>().join("\n")
    }

    #[test]
    fn an_entry_is_a_table_or_text_that_names_a_file() {
        let list = json!([
            {"name": "ops", "role": "admin", "token": TOKEN},
            {"name": "shop", "role": "write", "token_file": "/etc/quorate/tokens/shop"},
            "grafana:read:/run/secrets/grafana:v2",
        ]);
        let tokens = read(list).expect("a good list");
        assert_eq!(tokens[0], TokenOptions::new("ops", Role::Admin, TOKEN));
        assert_eq!(
            (tokens[1].role, tokens[1].token_file.as_deref()),
            (Role::Write, Some(Path::new("/etc/quorate/tokens/shop")))
        );
        assert_eq!((tokens[2].name.as_str(), tokens[2].role), ("grafana", Role::Read));
        assert_eq!(tokens[2].token_file.as_deref(), Some(Path::new("/run/secrets/grafana:v2")));
        assert_eq!(problems(&tokens), []);
    }

    #[test]
    fn what_cannot_be_read_is_told_by_its_place_and_without_what_was_read() {
        let secret = "s3cret-s3cret-s3cret";
        for (list, said) in [
            (json!(secret), "is not a list"),
            (json!({"name": secret}), "is not a list"),
            (json!([7]), "entry 1 is neither a table"),
            (json!([secret]), "entry 1 is not NAME:ROLE:FILE"),
            (json!(["ops:admin:"]), "entry 1 is not NAME:ROLE:FILE"),
            (json!([format!("ops:{secret}:f")]), "entry 1 has a `role`"),
            (json!([{"name": "a", "role": secret}]), "entry 1 has a `role`"),
            (json!([{"role": "read", "token": secret}]), "entry 1 has no `name`"),
            (json!([{"name": "a", "token": secret}]), "entry 1 has no `role`"),
            (
                json!(["a:read:f", {"name": "b", "role": "read", "tokens": secret}]),
                "entry 2 has an unknown key `tokens`",
            ),
            (json!([{"name": "a", "role": "read", "token": [secret]}]), "entry 1 has a `token` that is not text"),
        ] {
            let error = read(list.clone()).expect_err("refused");
            assert!(error.contains(said) && !error.contains(secret), "{list}: {error}");
        }
    }

    #[test]
    fn a_token_is_long_enough_fits_into_a_header_and_is_given_once() {
        let of = |token: &str| TokenOptions::new("ops", Role::Admin, token);
        for good in ["0123456789abcdef", "AZaz09-._~+/AZaz==", &"x".repeat(512)] {
            assert_eq!(blamed(&[of(good)]), "", "{good:.40}");
        }
        for bad in [
            "",
            "0123456789abcde",
            "two words are bad",
            "0123456789abcde\n",
            "0123=456789abcdef",
            "================",
            "0123456789abcdeé",
            &"x".repeat(513),
        ] {
            let said = blamed(&[of(bad)]);
            assert!(said.contains("`ops`") && said.contains("openssl rand"), "{bad:.40}: {said}");
            assert!(bad.is_empty() || !said.contains(bad), "it is not shown: {said}");
        }
        let none = TokenOptions { token: None, ..of(TOKEN) };
        let two = TokenOptions { token_file: Some("f".into()), ..of(TOKEN) };
        for wrong in [none, two] {
            assert!(blamed(&[wrong]).contains("exactly one of"), "one of three");
        }
    }

    #[test]
    fn names_are_unique_and_no_token_has_two() {
        let of = |name: &str, token: &str| TokenOptions::new(name, Role::Read, token);
        assert!(blamed(&[of("a", TOKEN), of("a", "fedcba98765432100000")]).contains("`a` is used twice"));
        let said = blamed(&[of("a", TOKEN), of("b", TOKEN)]);
        assert!(said.contains("`a` and `b` are the same token") && !said.contains(TOKEN), "{said}");
        for bad in ["", "Ops", "a b", &"x".repeat(64)] {
            assert!(blamed(&[of(bad, TOKEN)]).contains("an invalid `name`"), "{bad}");
        }
        let many: Vec<TokenOptions> = (0..65).map(|n| of(&format!("t{n}"), &format!("{TOKEN}{n}"))).collect();
        assert!(blamed(&many).contains("65 are too many") && blamed(&many[1..]).is_empty());
    }

    #[test]
    fn a_digest_stands_for_the_token_that_it_was_made_of() {
        let plain = TokenOptions::new("a", Role::Read, TOKEN);
        let hashed = |hex: &str| TokenOptions { token: None, sha256: Some(Secret::new(hex)), ..plain.clone() };
        assert_eq!(hashed(SHA256).digest(), plain.digest());
        assert_eq!(hashed(&SHA256.to_uppercase()).digest(), plain.digest());
        for bad in ["", "00", &SHA256[1..], &format!("{}g", &SHA256[1..]), "<redacted>"] {
            assert!(hashed(bad).digest().is_err_and(|problem| problem.fix.contains("sha256sum")), "{bad}");
        }
    }

    #[test]
    fn a_file_is_read_without_its_blanks_and_complained_about_by_its_path() {
        let dir = tempfile::tempdir().expect("a temporary directory");
        let path = dir.path().join("token");
        let entry =
            TokenOptions { token: None, token_file: Some(path.clone()), ..TokenOptions::new("a", Role::Read, "") };
        let absent = entry.digest().expect_err("absent").to_string();
        assert!(absent.contains(&path.display().to_string()) && absent.contains("`a`"), "{absent}");
        std::fs::write(&path, "short-one\n").expect("writing");
        let short = entry.digest().expect_err("short").to_string();
        assert!(short.contains("openssl rand -hex 32` > ") && !short.contains("short-one"), "{short}");
        std::fs::write(&path, format!("{TOKEN}\r\n")).expect("writing");
        assert_eq!(entry.digest(), Ok(sha256(TOKEN.as_bytes())));
    }

    #[test]
    fn what_is_shown_of_a_token_is_its_name_and_its_role() {
        let shown = [
            format!("{:?}", TokenOptions::new("ops", Role::Admin, TOKEN)),
            json!(TokenOptions::new("ops", Role::Admin, TOKEN)).to_string(),
        ];
        for shown in shown {
            assert!(
                shown.contains("ops") && shown.to_lowercase().contains("admin") && !shown.contains(TOKEN),
                "{shown}"
            );
        }
    }
}
