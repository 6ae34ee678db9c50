//! Access tokens: they decide who can use the HTTP interface, and for what.
//!
//! ```text
//! http.tokens ─▶ tokens ─┬─ the catalog's stored tokens
//!                        ▼
//! request ─▶ access (the role that the route needs) ─▶ scoped ─▶ audit ─▶ route, or 401, or 403
//! ```
//!
//! - `access` is the table of the access that each route requires. The probes and the console's page require none.
//! - The check runs inside the middleware for request ids, and before everything else. Nothing of a request is read before
//!   the caller is known, and all paths get the same answer, except for axum's `allow` header.
//!
//! Invariants: requests are compared only as digests; a token is never shown; tokens that
//! cannot be used let nobody in, unless others were in use before. Without tokens there is no such check,
//! and `local` guards administration.

#[doc(hidden)]
pub mod access;
pub(crate) mod agreement;
pub(crate) mod audit;
pub(crate) mod local;
pub(crate) mod scoped;
mod tokens;

pub use crate::options::{
    Role,
    tokens::{TokenOptions, problems, read_list},
};
pub use tokens::Tokens;

use crate::{
    api::{
        problem::{Code, Problem},
        rights::Rights,
    },
    options::tokens::{LEN_MAX, LEN_MIN, hash},
};
use access::Access;
use axum::{
    extract::{Request, State},
    http::{HeaderMap, HeaderValue, header},
    middleware::Next,
    response::{IntoResponse, Response},
};
use parking_lot::Mutex;
use quorate_net::{__private::supervision::spawn_restarting, files::Reloaded};
use quorate_runtime::__private::{KnownTokens, TokenEntry};
use quorate_telemetry::{__private::program, names};
use scoped::ScopedRoute;
use serde_json::json;
use std::{path::PathBuf, sync::Arc};
use tokio::runtime::Handle;
use tokio_util::task::AbortOnDropHandle;

/// Decides which requests are accepted. Cheap to clone.
#[derive(Clone)]
pub struct Guard {
    tokens: Arc<Mutex<Arc<Tokens>>>,
    /// `None` if only the tokens of the configuration count.
    stored: Option<Arc<KnownTokens>>,
    scoped_routes: Arc<[ScopedRoute]>,
    /// Checks the files as long as there is a guard.
    _watch: Option<Arc<AbortOnDropHandle<()>>>,
}

/// The token of a request.
#[derive(Debug)]
pub(crate) struct Caller {
    pub name: Arc<str>,
    role: Role,
    /// `None` for a token that the cluster stores.
    pub fingerprint: Option<u64>,
    rights: Rights,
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
        let watched = Reloaded::open_or((), "access tokens", files, move || {
            let before = shared.lock().clone();
            let (now, problems) = before.reread(&entries);
            *shared.lock() = Arc::new(now);
            let mut problems: Vec<String> = problems.iter().map(ToString::to_string).collect();
            problems.dedup();
            if problems.is_empty() { Ok(()) } else { Err(problems.join("; ")) }
        });
        // Outside of a runtime there is nobody to check the files, and no request either.
        let runtime = Handle::try_current().ok().filter(|_| has_files);
        let watch = runtime.map(|runtime| spawn_restarting(&runtime, move || watched.clone().watch(|_| {})));
        Some(Self {
            tokens,
            stored: None,
            scoped_routes: Arc::default(),
            _watch: watch.map(|task| Arc::new(AbortOnDropHandle::new(task))),
        })
    }

    /// Also accepts the tokens that the cluster stores.
    pub(crate) fn with_stored(self, stored: Arc<KnownTokens>, scoped_routes: Vec<ScopedRoute>) -> Self {
        Self { stored: Some(stored), scoped_routes: scoped_routes.into(), ..self }
    }

    /// Replaces the token of a request that may pass by its [`Rights`]. The error is the refusal.
    pub(crate) fn pass(&self, request: &mut Request) -> Result<Option<Caller>, Box<Response>> {
        let Access::Needs(needs) = access::of(request.method(), request.uri().path()) else { return Ok(None) };
        let knows_all = self.stored.as_ref().is_none_or(|stored| stored.is_complete());
        let caller = self.admit(request.headers(), needs).map_err(|refusal| match refusal {
            // After a 401, a client would not try another node.
            Refusal::UnknownToken if !knows_all => {
                Problem::new(Code::NotReady, "this new node does not know all tokens yet")
                    .retry_after(1)
                    .into_response()
            }
            refusal => refusal.answer(request),
        })?;
        if caller.rights.is_limited() {
            scoped::check(&self.scoped_routes, &caller.rights, request).map_err(IntoResponse::into_response)?;
            request.extensions_mut().insert(caller.rights.clone());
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
            return Err(Refusal::Role { name: caller.name.to_string(), has: caller.role, needs });
        }
        Ok(caller)
    }

    fn find_configured(&self, token: &[u8]) -> Option<Caller> {
        let tokens = self.tokens.lock().clone();
        let known = tokens.find(token)?;
        let fingerprint = Some(known.fingerprint);
        Some(Caller { name: known.name.clone(), role: known.role, fingerprint, rights: Rights::default() })
    }

    fn find_stored(&self, token: &[u8]) -> Result<Caller, Refusal> {
        let stored = self.stored.as_ref().filter(|_| (LEN_MIN..=LEN_MAX).contains(&token.len()));
        let TokenEntry { token, is_suspended } =
            stored.and_then(|all| all.find(&hash(token))).ok_or(Refusal::UnknownToken)?;
        if is_suspended {
            return Err(Refusal::Suspended { name: token.name.clone() });
        }
        let role = Role::parse(&token.role).ok_or(Refusal::UnknownToken)?;
        Ok(Caller { name: token.name.as_str().into(), role, fingerprint: None, rights: Rights::of_token(token) })
    }
}

/// The access check as a layer, for routes outside of an [`Interface`](crate::Interface).
pub async fn check(State(guard): State<Guard>, mut request: Request, next: Next) -> Response {
    match guard.pass(&mut request) {
        Err(refusal) => *refusal,
        Ok(caller) => {
            audit::log(caller.as_ref().map(|caller| &*caller.name), &request);
            next.run(request).await
        }
    }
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

/// The reason why a request is refused.
#[derive(Debug, PartialEq, Eq)]
enum Refusal {
    NoToken,
    /// An unknown token, or a value that cannot be a token.
    UnknownToken,
    /// The token comes from a restored backup.
    Suspended {
        name: String,
    },
    Role {
        name: String,
        has: Role,
        needs: Role,
    },
}

impl Refusal {
    /// The reason as the metric counts it.
    fn reason(&self) -> &'static str {
        match self {
            Self::NoToken => "no_token",
            Self::UnknownToken => "unknown_token",
            Self::Suspended { .. } => "suspended",
            Self::Role { .. } => "role",
        }
    }

    fn answer(&self, request: &Request) -> Response {
        metrics::counter!(names::HTTP_REFUSED, "reason" => self.reason()).increment(1);
        let mut response = self.problem(request).into_response();
        if let Ok(challenge) = HeaderValue::from_str(&self.challenge()) {
            response.headers_mut().insert(header::WWW_AUTHENTICATE, challenge);
        }
        response
    }

    fn problem(&self, request: &Request) -> Problem {
        // Without the query, which may contain a token by mistake.
        let what = format!("{} {}", request.method(), request.uri().path());
        match self {
            Self::NoToken => {
                Problem::new(Code::Unauthorized, format!("{what} needs a token: send `Authorization: Bearer …`"))
            }
            Self::UnknownToken => Problem::new(Code::Unauthorized, "this node does not know the token"),
            Self::Suspended { name } => {
                let detail = format!(
                    "the token `{name}` is suspended, because it comes from a restored backup; an operator ends that with \
                     `quorate tokens resume {name}`"
                );
                Problem::new(Code::Unauthorized, program::named(&detail)).with("reason", json!("suspended"))
            }
            Self::Role { name, has, needs } => {
                let detail = format!("{what} needs a token with the role `{needs}`; `{name}` has `{has}`");
                Problem::new(Code::Forbidden, detail).with("needs", json!(needs)).with("role", json!(has))
            }
        }
    }

    /// RFC 6750, section 3.
    fn challenge(&self) -> String {
        match self {
            Self::NoToken => "Bearer realm=\"quorate\"".into(),
            Self::UnknownToken | Self::Suspended { .. } => "Bearer realm=\"quorate\", error=\"invalid_token\"".into(),
            Self::Role { needs, .. } => {
                format!("Bearer realm=\"quorate\", error=\"insufficient_scope\", scope=\"{needs}\"")
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::time::Duration;

    const READER: &str = "a-token-that-may-read";
    const WRITER: &str = "a-token-that-may-write";

    fn guard() -> Guard {
        let entries = [TokenOptions::new("reader", Role::Read, READER), TokenOptions::new("shop", Role::Write, WRITER)];
        Guard::of(&entries).expect("there are tokens")
    }

    fn headers(values: &[&str]) -> HeaderMap {
        let one = |value: &&str| (header::AUTHORIZATION, HeaderValue::from_str(value).expect("a header value"));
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
            let shown = refusal.problem(&request).render("t").to_string();
            assert!(!shown.contains(READER) && !shown.contains("access_token"), "{shown}");
            assert_eq!(shown.contains("role `write`"), status == 403, "{shown}");
            let response = refusal.answer(&request);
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
