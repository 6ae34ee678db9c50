//! [`Rights`]: the part of the data to which the scopes of a token limit a request.

use super::problem::{Code, Problem};
use axum::{extract::FromRequestParts, http::request::Parts};
use quorate_runtime::__private::StoredToken;
use quorate_telemetry::names;
use std::{convert::Infallible, sync::Arc};

const CHECKOUT: &str = "checkout";
/// Maximum length of the name of a queue, a kind or a collection.
const NAME_LEN_MAX: usize = 64;

/// The first part of a scope such as `queues:mail`.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
#[allow(missing_docs, reason = "they are the words of the scopes")]
pub enum Area {
    Queues,
    Workflows,
    Actors,
    Documents,
    App,
}

/// The scopes of a request's token. Without any, it allows everything.
#[derive(Debug, Clone, Default)]
pub struct Rights(Option<Arc<StoredToken>>);

impl Area {
    const ALL: [Self; 5] = [Self::Queues, Self::Workflows, Self::Actors, Self::Documents, Self::App];

    fn prefix(self) -> &'static str {
        match self {
            Self::Queues => "queues:",
            Self::Workflows => "workflows:",
            Self::Actors => "actors:",
            Self::Documents => "documents:",
            Self::App => "app:",
        }
    }
}

impl Rights {
    pub(crate) fn of_token(token: Arc<StoredToken>) -> Self {
        Self((!token.scopes.is_empty()).then_some(token))
    }

    pub(crate) fn of(request: &Parts) -> Self {
        request.extensions.get().cloned().unwrap_or_default()
    }

    /// True if the token has scopes.
    pub fn is_limited(&self) -> bool {
        self.0.is_some()
    }

    pub(crate) fn scopes(&self) -> &[String] {
        self.0.as_ref().map_or(&[], |token| &token.scopes)
    }

    /// True if a scope covers the name. Only the scope with `*` alone covers the name `*`, which stands for all.
    pub fn allows(&self, area: Area, name: &str) -> bool {
        let covers = |pattern: &str| pattern.strip_suffix('*').map_or(pattern == name, |start| name.starts_with(start));
        !self.is_limited() || self.patterns(area).any(covers)
    }

    /// The names in the scopes of an area. Each may end in `*`.
    pub(crate) fn patterns(&self, area: Area) -> impl Iterator<Item = &str> {
        self.scopes().iter().filter_map(move |scope| scope.strip_prefix(area.prefix()))
    }

    pub(crate) fn allows_checkout(&self) -> bool {
        self.has(|scope| scope == CHECKOUT)
    }

    /// Refuses a name that no scope covers.
    pub fn require(&self, area: Area, name: &str) -> Result<(), Problem> {
        if self.allows(area, name) {
            return Ok(());
        }
        Err(self.refusal(&format!("the scope `{}{name:.NAME_LEN_MAX$}`", area.prefix())))
    }

    /// Refuses a token that has no scope in any of these areas.
    pub fn require_some(&self, areas: &[Area]) -> Result<(), Problem> {
        if self.has(|scope| areas.iter().any(|area| scope.starts_with(area.prefix()))) {
            return Ok(());
        }
        let scopes: Vec<String> = areas.iter().map(|area| format!("`{}…`", area.prefix())).collect();
        Err(self.refusal(&format!("a scope {}", scopes.join(" or "))))
    }

    /// Refuses a token without the scope `checkout`.
    pub fn require_checkout(&self) -> Result<(), Problem> {
        if self.allows_checkout() { Ok(()) } else { Err(self.refusal("the scope `checkout`")) }
    }

    /// Makes an idempotency key the token's own, so that it cannot replay the answer to another client.
    pub fn own_key(&self, key: String) -> String {
        match &self.0 {
            Some(token) => super::identity::derived_id("scoped_", &token.name, &key),
            None => key,
        }
    }

    /// The 403 for a request that `needs` more.
    pub fn refusal(&self, needs: &str) -> Problem {
        metrics::counter!(names::HTTP_REFUSED, "reason" => "scope").increment(1);
        let (name, scopes) = self.0.as_ref().map_or(("", &[][..]), |token| (&token.name, &token.scopes));
        let detail = format!("this request needs {needs}; the token `{name}` is limited to {}", scopes.join(", "));
        Problem::new(Code::Forbidden, detail)
    }

    fn has(&self, is_wanted: impl Fn(&str) -> bool) -> bool {
        self.0.as_ref().is_none_or(|token| token.scopes.iter().any(|scope| is_wanted(scope)))
    }
}

impl<S: Sync> FromRequestParts<S> for Rights {
    type Rejection = Infallible;

    async fn from_request_parts(parts: &mut Parts, _: &S) -> Result<Self, Infallible> {
        Ok(Self::of(parts))
    }
}

/// Checks the form of a scope. The error says how to write one.
pub fn check_scope(scope: &str) -> Result<(), &'static str> {
    let is_pattern = |pattern: &str| {
        let name = pattern.strip_suffix('*').unwrap_or(pattern);
        let is_plain = name.bytes().all(|byte| byte.is_ascii_alphanumeric() || b"_.-".contains(&byte));
        is_plain && !pattern.is_empty() && name.len() <= NAME_LEN_MAX
    };
    if scope == CHECKOUT || Area::ALL.iter().filter_map(|area| scope.strip_prefix(area.prefix())).any(is_pattern) {
        return Ok(());
    }
    Err(
        "must be `queues:NAME`, `workflows:KIND`, `actors:KIND`, `documents:COLLECTION`, `app:NAME` or `checkout`; a name may end in `*`",
    )
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn scope_covers_its_name_or_all_names_with_its_beginning() {
        let scopes = ["queues:mail", "queues:eu.*", "actors:*"].map(String::from).to_vec();
        let token = StoredToken { name: "worker".into(), role: "write".into(), scopes, created_at_ms: 0 };
        let rights = Rights::of_token(Arc::new(token));
        let names = ["mail", "mail.eu", "Mail", "mai", "eu", "eu.mail", "*", ""];
        let allowed = |area| names.into_iter().filter(|name| rights.allows(area, name)).collect::<Vec<_>>();
        assert_eq!(allowed(Area::Queues), ["mail", "eu.mail"]);
        assert_eq!(allowed(Area::Actors), names);
        assert!(allowed(Area::Workflows).is_empty());
    }

    #[test]
    fn misspelt_scope_is_refused() {
        for wrong in ["", "*", "queues", "queues:", "queue:mail", "queues:a,b", "queues:*a", "queues:**", "checkout:*"]
        {
            assert!(check_scope(wrong).is_err(), "{wrong}");
        }
    }
}
