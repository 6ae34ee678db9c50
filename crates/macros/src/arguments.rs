//! [`Arguments`]: the arguments of the attribute.

use crate::mistake::Mistake;
use proc_macro2::TokenStream;
use syn::{Expr, ExprLit, Ident, Lit, LitStr, Meta, Token, parse::Parser, punctuated::Punctuated};

/// The name is also that of a token's scope, which has this limit.
const NAME_BYTES_MAX: usize = 64;

pub struct Arguments {
    pub name: LitStr,
    pub http: Option<Http>,
}

/// The routes of a type.
pub struct Http {
    pub path: LitStr,
    /// The names of the reads. `state` stands for the whole state.
    pub get: Vec<Ident>,
    /// The names of the commands that have a route.
    pub post: Vec<Ident>,
}

impl Arguments {
    pub fn parse(tokens: TokenStream) -> Result<Self, Mistake> {
        let mut name = None;
        let mut path = None;
        let mut get = None;
        let mut post = None;
        for argument in Punctuated::<Meta, Token![,]>::parse_terminated.parse2(tokens)? {
            let key = argument.path().get_ident().map(Ident::to_string).unwrap_or_default();
            let is_repeated = match key.as_str() {
                "name" => name.replace(text(&argument)?).is_some(),
                "http" => path.replace(text(&argument)?).is_some(),
                "get" => get.replace(names(&argument)?).is_some(),
                "post" => post.replace(names(&argument)?).is_some(),
                _ => return Err(Mistake::new(argument.path(), "the arguments are `name`, `http`, `get` and `post`")),
            };
            if is_repeated {
                return Err(Mistake::new(argument, format!("`{key}` is given twice")));
            }
        }
        let missing = "the entity needs a name, as in `#[quorate::entity(name = \"wallet\")]`";
        let name = name.ok_or_else(|| Mistake::new(TokenStream::new(), missing))?;
        check_name(&name)?;
        Ok(Self { name, http: Http::new(path, get.unwrap_or_default(), post.unwrap_or_default())? })
    }

    /// True if `get(…)` has this name.
    pub fn is_read(&self, name: &Ident) -> bool {
        self.http.as_ref().is_some_and(|http| http.get.contains(name))
    }
}

impl Http {
    fn new(path: Option<LitStr>, get: Vec<Ident>, post: Vec<Ident>) -> Result<Option<Self>, Mistake> {
        match (path, get.first().or(post.first())) {
            (None, None) => Ok(None),
            (None, Some(route)) => Err(Mistake::new(route, "a route needs a path, as in `http = \"/v1/wallets\"`")),
            (Some(path), None) => Err(Mistake::new(path, "the path has no routes; list them in `get(…)` or `post(…)`")),
            (Some(path), Some(_)) => {
                // Elsewhere, a write would need a token with the role `admin`.
                if !path.value().strip_prefix("/v1/").is_some_and(|rest| rest.split('/').all(is_segment)) {
                    let message = "the path must be like `/v1/wallets`: `/v1/`, and then names with letters, digits, \
                                   `_` and `-`. The routes add `/{id}` to it";
                    return Err(Mistake::new(path, message));
                }
                Ok(Some(Self { path, get, post }))
            }
        }
    }
}

/// True if `text` can be a part of a URL's path as it is.
pub fn is_segment(text: &str) -> bool {
    !text.is_empty() && text.bytes().all(|byte| byte.is_ascii_alphanumeric() || b"_-".contains(&byte))
}

/// The value of `key = "text"`.
pub fn text(argument: &Meta) -> Result<LitStr, Mistake> {
    if let Meta::NameValue(pair) = argument
        && let Expr::Lit(ExprLit { lit: Lit::Str(text), .. }) = &pair.value
    {
        return Ok(text.clone());
    }
    Err(Mistake::new(argument, "this argument takes a string, as in `key = \"text\"`"))
}

/// The names in `key(one, two)`.
fn names(argument: &Meta) -> Result<Vec<Ident>, Mistake> {
    let Meta::List(list) = argument else {
        return Err(Mistake::new(argument, "this argument takes names of functions, as in `post(deposit, withdraw)`"));
    };
    let mut names = Vec::new();
    for name in list.parse_args_with(Punctuated::<Ident, Token![,]>::parse_terminated)? {
        if names.contains(&name) {
            return Err(Mistake::new(&name, format!("`{name}` is listed twice")));
        }
        names.push(name);
    }
    Ok(names)
}

fn check_name(name: &LitStr) -> Result<(), Mistake> {
    let text = name.value();
    let is_plain = text.bytes().all(|byte| matches!(byte, b'a'..=b'z' | b'0'..=b'9' | b'_'));
    if is_plain && (1..=NAME_BYTES_MAX).contains(&text.len()) {
        return Ok(());
    }
    Err(Mistake::new(name, format!("the name must have 1 to {NAME_BYTES_MAX} lower-case letters, digits or `_`")))
}
