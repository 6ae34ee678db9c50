//! Access tokens: they decide who can use the HTTP interface, and for what.
//!
//! ```text
//! http.tokens ─▶ tokens ─┬─ the catalog's stored tokens
//!                        ▼
//! request ─▶ access (the role that the route needs) ─▶ scoped ─▶ revocation ─▶ route ─▶ audit
//!                        └──────────────────────────────┴─▶ refusal: 401, 403 or 503 ────┘
//! ```
//!
//! - `access` is the table of the access that each route requires. The probes and the pages without data require none.
//! - The check runs inside the middleware for request ids, and before everything else. Nothing of a request is read before
//!   the caller is known, and all paths get the same answer, except for axum's `allow` header.
//! - A node calls a token unknown only after its cluster has confirmed that its copy of the stored tokens is current.
//!
//! Invariants: requests are compared only as digests; a token is never shown; tokens that
//! cannot be used let nobody in, unless others were in use before. Without tokens there is no such check,
//! and `closed` and `local` keep other machines out.
//!
//! An unknown token waits up to 3 s for that confirmation. One read at the catalog's owner serves all waiting requests,
//! with 10 ms between two reads, so guessing costs the cluster little. Clients that guess are not slowed down: that
//! would hit all clients behind one proxy, and a long token cannot be guessed.

#[doc(hidden)]
pub mod access;
pub(crate) mod agreement;
#[doc(hidden)]
pub mod audit;
mod caller;
pub(crate) mod closed;
pub(crate) mod local;
mod refusal;
mod revocation;
pub(crate) mod scoped;
mod tokens;

pub use crate::options::{
    Role,
    tokens::{TokenOptions, problems, read_list},
};
pub use caller::Caller;
#[doc(hidden)]
pub use revocation::Revocation;
pub use tokens::Tokens;

use crate::{
    api::rights::Rights,
    options::tokens::{LEN_MAX, LEN_MIN, hash},
};
use access::Access;
use audit::{Kind, Line, RefusalLimit};
use axum::{
    extract::{Request, State},
    http::{HeaderMap, header},
    middleware::Next,
    response::Response,
};
use caller::Source;
use futures::{FutureExt, future::BoxFuture};
use parking_lot::Mutex;
use quorate_net::{__private::supervision::spawn_restarting, files::Reloaded};
use quorate_runtime::{
    __private::{KnownTokens, TokenEntry},
    cluster::Unavailable,
};
use refusal::Refusal;
use revocation::{Interruption, Watch};
use scoped::{OwnRoute, ScopedRoute};
use std::{path::PathBuf, sync::Arc};
use tokio::{
    runtime::Handle,
    sync::{Notify, futures::Notified},
};
use tokio_util::task::AbortOnDropHandle;

/// Decides which requests are accepted. Cheap to clone.
#[derive(Clone)]
pub struct Guard {
    tokens: Arc<Mutex<Arc<Tokens>>>,
    /// Notified after the files of `tokens` were read again.
    reread: Arc<Notify>,
    /// `None` if only the tokens of the configuration count.
    stored: Option<Arc<KnownTokens>>,
    scoped_routes: Arc<[ScopedRoute]>,
    refusal_limit: RefusalLimit,
    /// Checks the files as long as there is a guard.
    _watch: Option<Arc<AbortOnDropHandle<()>>>,
}

impl Guard {
    /// `None` if there are no tokens.
    pub fn of(entries: &[TokenOptions]) -> Option<Self> {
        if entries.is_empty() {
            return None;
        }
        let files: Vec<PathBuf> = entries.iter().filter_map(|entry| entry.token_file.clone()).collect();
        let (has_files, entries) = (!files.is_empty(), entries.to_vec());
        // Tokens that cannot be used let nobody in.
        let tokens = Arc::new(Mutex::new(Arc::new(Tokens::none())));
        let shared = tokens.clone();
        let reread = Arc::new(Notify::new());
        let notified = reread.clone();
        let watched = Reloaded::open_or((), "access tokens", files, move || {
            let before = shared.lock().clone();
            let (now, problems) = before.reread(&entries);
            *shared.lock() = Arc::new(now);
            notified.notify_waiters();
            let mut problems: Vec<String> = problems.iter().map(ToString::to_string).collect();
            problems.dedup();
            if problems.is_empty() { Ok(()) } else { Err(problems.join("; ")) }
        });
        // Outside of a runtime there is nobody to check the files, and no request either.
        let runtime = Handle::try_current().ok().filter(|_| has_files);
        let watch = runtime.map(|runtime| spawn_restarting(&runtime, move || watched.clone().watch(|_| {})));
        Some(Self {
            tokens,
            reread,
            stored: None,
            scoped_routes: Arc::default(),
            refusal_limit: RefusalLimit::default(),
            _watch: watch.map(|task| Arc::new(AbortOnDropHandle::new(task))),
        })
    }

    /// Also accepts the tokens that the cluster stores.
    pub(crate) fn with_stored(self, stored: Arc<KnownTokens>, scoped_routes: Vec<ScopedRoute>) -> Self {
        Self { stored: Some(stored), scoped_routes: scoped_routes.into(), ..self }
    }

    /// Replaces the token of a request that may pass by its [`Rights`].
    async fn pass(&self, request: &mut Request) -> Result<Option<Caller>, Refusal> {
        let asks_for_rights = access::asks_for_rights(request);
        let needs = match access::of(request.method(), request.uri().path()) {
            Access::Needs(role) => role,
            Access::Open if asks_for_rights => Role::Metrics,
            Access::Open => return Ok(None),
        };
        let headers = request.headers();
        let caller = match self.admit(headers, needs) {
            Err(Refusal::UnknownToken | Refusal::Suspended { .. }) => self.admit_when_current(headers, needs).await?,
            admitted => admitted?,
        };
        if asks_for_rights {
            request.extensions_mut().insert(caller.clone());
            request.extensions_mut().insert(self.scoped_routes.clone());
        } else if caller.rights.is_limited() {
            scoped::check(&self.scoped_routes, &caller.rights, request)
                .map_err(|problem| Refusal::Scope { name: caller.name.clone(), problem: Box::new(problem) })?;
            request.extensions_mut().insert(caller.rights.clone());
        }
        if request.extensions().get::<OwnRoute>().is_some() {
            request.extensions_mut().insert(caller.clone());
        }
        // Nothing after this needs the token, so nothing can show it.
        request.headers_mut().remove(header::AUTHORIZATION);
        Ok(Some(caller))
    }

    /// The token of a request, if its role suffices.
    fn admit(&self, headers: &HeaderMap, needs: Role) -> Result<Caller, Refusal> {
        let token = presented(headers)?;
        let caller = self.find_configured(token).map_or_else(|| self.find_stored(token), Ok)?;
        if caller.role < needs {
            return Err(Refusal::Role { name: caller.name, has: caller.role, needs });
        }
        Ok(caller)
    }

    /// Like [`Guard::admit`], for a token that another node may have created or resumed a moment ago.
    async fn admit_when_current(&self, headers: &HeaderMap, needs: Role) -> Result<Caller, Refusal> {
        let Some(stored) = self.stored_for(presented(headers)?) else { return Err(Refusal::UnknownToken) };
        let confirmed = stored.confirm().await;
        match (self.admit(headers, needs), confirmed) {
            (Err(Refusal::UnknownToken), Err(Unavailable::Restoring { .. })) => Err(Refusal::Restoring),
            (admitted, Ok(()) | Err(Unavailable::Restoring { .. })) => admitted,
            (Err(Refusal::UnknownToken | Refusal::Suspended { .. }), Err(_)) => Err(Refusal::Unconfirmed),
            (admitted, Err(_)) => admitted,
        }
    }

    fn find_configured(&self, token: &[u8]) -> Option<Caller> {
        let tokens = self.tokens.lock().clone();
        let known = tokens.find(token)?;
        let source = Source::Configured { fingerprint: known.fingerprint };
        Some(Caller { name: known.name.clone(), role: known.role, rights: Rights::default(), source })
    }

    fn find_stored(&self, token: &[u8]) -> Result<Caller, Refusal> {
        let stored = self.stored_for(token).ok_or(Refusal::UnknownToken)?;
        let hash = hash(token);
        let TokenEntry { token, is_suspended } = stored.find(&hash).ok_or(Refusal::UnknownToken)?;
        let name = token.name.as_str().into();
        if is_suspended {
            return Err(Refusal::Suspended { name });
        }
        let role = Role::parse(&token.role).ok_or(Refusal::UnknownToken)?;
        Ok(Caller { name, role, rights: Rights::of_token(token), source: Source::Stored { hash } })
    }

    /// The stored tokens, if this text can be one of them.
    fn stored_for(&self, token: &[u8]) -> Option<&KnownTokens> {
        self.stored.as_deref().filter(|_| (LEN_MIN..=LEN_MAX).contains(&token.len()))
    }

    fn still_knows(&self, caller: &Caller) -> bool {
        match &caller.source {
            Source::Configured { fingerprint } => self.tokens.lock().has(*fingerprint),
            Source::Stored { hash } => {
                self.stored.as_ref().and_then(|stored| stored.find(hash)).is_some_and(|entry| !entry.is_suspended)
            }
        }
    }

    /// Completes at the next change of the tokens among which the caller's is.
    fn next_change(&self, caller: &Caller) -> Notified<'_> {
        match (&caller.source, &self.stored) {
            (Source::Stored { .. }, Some(stored)) => stored.next_change(),
            _ => self.reread.notified(),
        }
    }
}

/// The access check as a layer, for routes outside of an [`Interface`](crate::Interface).
pub async fn check(State(guard): State<Guard>, request: Request, next: Next) -> Response {
    guarded(Some(&guard), &guard.refusal_limit, request, |request, _| next.run(request).boxed()).await
}

/// Runs a route if the request may pass, and for as long as its token is valid. Writes the request's line of the audit log.
pub(crate) async fn guarded(
    guard: Option<&Guard>,
    limit: &RefusalLimit,
    mut request: Request,
    route: impl FnOnce(Request, Option<&Caller>) -> BoxFuture<'static, Response>,
) -> Response {
    let passed = match guard {
        Some(guard) => guard.pass(&mut request).await,
        None => Ok(None),
    };
    let caller = match passed {
        Ok(caller) => caller,
        Err(refusal) => {
            let line = Line::new(&request, Kind::of(&request, false), refusal.token(), limit);
            return line.end(refusal.answer(&described(&request)));
        }
    };
    let kind = Kind::of(&request, caller.as_ref().is_some_and(|caller| !caller.rights.is_limited()));
    let line = Line::new(&request, kind, caller.as_ref().map(|caller| caller.name.clone()), limit);
    let Some((guard, caller)) = guard.zip(caller) else { return line.around(route(request, None)).await };
    let interruption = Interruption::prepare(&mut request);
    let answer = route(request, Some(&caller));
    line.around(Watch::new(guard.clone(), caller).around(answer, interruption).boxed()).await
}

/// The method and the path, without the query, which may contain a token by mistake.
fn described(request: &Request) -> String {
    format!("{} {}", request.method(), request.uri().path())
}

/// The token of a request. Any scheme other than `Bearer` counts as no token.
fn presented(headers: &HeaderMap) -> Result<&[u8], Refusal> {
    let mut values = headers.get_all(header::AUTHORIZATION).iter();
    let value = values.next().ok_or(Refusal::NoToken)?.as_bytes().trim_ascii();
    let end = value.iter().position(|byte| *byte == b' ').unwrap_or(value.len());
    let (scheme, token) = value.split_at(end);
    if !scheme.eq_ignore_ascii_case(b"bearer") {
        return Err(Refusal::NoToken);
    }
    match values.next() {
        None => Ok(token.trim_ascii_start()),
        // It is not clear which one is meant.
        Some(_) => Err(Refusal::UnknownToken),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use axum::http::HeaderValue;
    use serde_json::json;
    use std::time::Duration;

    const READER: &str = "a-token-that-may-read";
    const WRITER: &str = "a-token-that-may-write";

    fn guard() -> Guard {
        let entries = [TokenOptions::new("reader", Role::Read, READER), TokenOptions::new("shop", Role::Write, WRITER)];
        Guard::of(&entries).expect("there are tokens")
    }

    fn headers(values: &[&str]) -> HeaderMap {
        let one =
            |value: &&str| (header::AUTHORIZATION, HeaderValue::from_bytes(value.as_bytes()).expect("a header value"));
        values.iter().map(one).collect()
    }

    fn admitted(values: &[&str], needs: Role) -> Result<String, Refusal> {
        guard().admit(&headers(values), needs).map(|caller| caller.name.to_string())
    }

    #[test]
    fn a_role_includes_those_before_it() {
        assert!(Role::ALL.is_sorted());
        for role in Role::ALL {
            assert_eq!((Role::parse(role.name()), json!(role)), (Some(role), json!(role.name())));
        }
        let writer = format!("Bearer {WRITER}");
        assert_eq!(admitted(&[&writer], Role::Read), Ok("shop".into()));
        assert_eq!(admitted(&[&writer], Role::Write), Ok("shop".into()));
        let refused = Refusal::Role { name: "shop".into(), has: Role::Write, needs: Role::Admin };
        assert_eq!(admitted(&[&writer], Role::Admin), Err(refused));
    }

    #[test]
    fn a_scheme_is_read_in_any_case_and_another_one_is_no_token() {
        for good in [format!("Bearer {READER}"), format!("bearer  {READER}"), format!("BEARER {READER} ")] {
            assert_eq!(admitted(&[&good], Role::Read), Ok("reader".into()), "{good}");
        }
        for none in [&[][..], &["Basic dTpw"], &[READER], &["Bearer2 x"], &[""]] {
            assert_eq!(admitted(none, Role::Read), Err(Refusal::NoToken), "{none:?}");
        }
    }

    #[test]
    fn what_is_no_token_of_ours_is_unknown_however_it_differs() {
        let long = format!("Bearer {READER}{}", "x".repeat(60_000));
        let (cut, more) = (format!("Bearer {}", &READER[1..]), format!("Bearer {READER}x"));
        let (twice, upper) = (format!("Bearer {READER} {READER}"), format!("Bearer {}", READER.to_uppercase()));
        for bad in [&cut, &more, &twice, &upper, &long, "Bearer", "Bearer ", "Bearer é"] {
            assert_eq!(admitted(&[bad], Role::Read), Err(Refusal::UnknownToken), "{bad:.80}");
        }
        let good = format!("Bearer {READER}");
        assert_eq!(admitted(&[&good, &good], Role::Read), Err(Refusal::UnknownToken), "sent twice");
    }

    #[test]
    fn without_tokens_there_is_no_guard_and_with_unusable_ones_nobody_is_let_in() {
        assert!(Guard::of(&[]).is_none());
        let missing =
            TokenOptions { token_file: Some("/nonexistent/token".into()), ..TokenOptions::new("a", Role::Admin, "") };
        let missing = TokenOptions { token: None, ..missing };
        let guard = Guard::of(&[TokenOptions::new("reader", Role::Read, READER), missing]).expect("there are tokens");
        let refused = guard.admit(&headers(&[&format!("Bearer {READER}")]), Role::Read);
        assert_eq!(refused.err(), Some(Refusal::UnknownToken));
    }

    #[test]
    fn a_refusal_says_what_is_needed_and_shows_no_token_and_no_query() {
        let uri = format!("/v1/orders?access_token={READER}");
        let request = Request::get(uri).body(axum::body::Body::empty()).expect("a request");
        let role = Refusal::Role { name: "reader".into(), has: Role::Read, needs: Role::Write };
        for (refusal, status, challenge) in [
            (Refusal::NoToken, 401, "Bearer realm=\"quorate\""),
            (Refusal::UnknownToken, 401, "Bearer realm=\"quorate\", error=\"invalid_token\""),
            (role, 403, "Bearer realm=\"quorate\", error=\"insufficient_scope\", scope=\"write\""),
        ] {
            let shown = refusal.problem(&described(&request)).render("t").to_string();
            assert!(!shown.contains(READER) && !shown.contains("access_token"), "{shown}");
            assert_eq!(shown.contains("role `write`"), status == 403, "{shown}");
            let response = refusal.answer(&described(&request));
            assert_eq!(response.status().as_u16(), status);
            assert_eq!(response.headers()[header::WWW_AUTHENTICATE], challenge);
        }
    }

    #[tokio::test]
    async fn the_layer_refuses_a_request_without_a_token_and_hides_the_token_from_the_route() {
        use tower::ServiceExt as _;
        let sees_token = async |headers: HeaderMap| headers.contains_key(header::AUTHORIZATION).to_string();
        let router = axum::Router::new().route("/v1/orders", axum::routing::get(sees_token));
        let router = router.layer(axum::middleware::from_fn_with_state(guard(), check));
        let send = async |tokens: &[&str]| {
            let mut request = Request::get("/v1/orders").body(axum::body::Body::empty()).expect("a request");
            *request.headers_mut() = headers(tokens);
            router.clone().oneshot(request).await.expect("infallible")
        };
        assert_eq!(send(&[]).await.status(), 401);
        let body = send(&[&format!("Bearer {READER}")]).await.into_body();
        assert_eq!(axum::body::to_bytes(body, 16).await.expect("a short body"), "false");
    }

    #[tokio::test]
    async fn a_token_in_a_file_can_be_replaced_while_the_node_runs() {
        let dir = tempfile::tempdir().expect("a temporary directory");
        let path = dir.path().join("token");
        let write = |text: &str| std::fs::write(&path, text).expect("written");
        write(READER);
        let entry =
            TokenOptions { token: None, token_file: Some(path.clone()), ..TokenOptions::new("a", Role::Read, "") };
        let guard = Guard::of(&[entry]).expect("there is a token");
        let is_known = |token: &str| guard.admit(&headers(&[&format!("Bearer {token}")]), Role::Read).is_ok();
        assert!(is_known(READER) && !is_known(WRITER));
        write(WRITER);
        let replaced = async {
            while !is_known(WRITER) {
                tokio::time::sleep(Duration::from_millis(20)).await;
            }
        };
        tokio::time::timeout(Duration::from_secs(10), replaced).await.expect("the new token");
        assert!(!is_known(READER), "the old one is no longer accepted");
    }

    #[test]
    fn each_token_file_is_read_again_by_itself() {
        let dir = tempfile::tempdir().expect("a temporary directory");
        let names = ["deleted", "damaged", "copied", "replaced"];
        let first = |name: &str| format!("first-token-of-{name}");
        let write = |name: &str, text: &str| std::fs::write(dir.path().join(name), text).expect("written");
        let entries = names.map(|name| {
            write(name, &first(name));
            TokenOptions {
                token: None,
                token_file: Some(dir.path().join(name)),
                ..TokenOptions::new(name, Role::Read, "")
            }
        });
        let entries = [&entries[..], &[TokenOptions::new("shop", Role::Write, WRITER)]].concat();
        let before = Tokens::resolve(&entries).expect("valid tokens");
        std::fs::remove_file(dir.path().join("deleted")).expect("deleted");
        write("damaged", "short");
        write("copied", WRITER);
        write("replaced", READER);
        let (tokens, problems) = before.reread(&entries);
        let name_of = |token: &str| tokens.find(token.as_bytes()).map(|known| &*known.name);
        assert_eq!(names.map(|name| name_of(&first(name))), [None, Some("damaged"), Some("copied"), None]);
        assert_eq!([name_of(READER), name_of(WRITER)], [Some("replaced"), Some("shop")]);
        assert!(problems[0].to_string().contains("`damaged`") && problems[1].to_string().contains("`copied`"));
    }
}
