//! A server like Stripe that misbehaves on request: it stores a key's first answer, also a 500, forgets keys, and loses
//! answers. It also answers the generic gateway's queries by key.

use axum::{
    Router,
    body::{Body, Bytes},
    extract::State,
    http::{HeaderMap, Method, StatusCode, Uri},
    response::{IntoResponse, Response},
};
use parking_lot::{Mutex, MutexGuard};
use quorate_test_gateway::{API_KEY, Request};
use serde_json::{Value, json};
use std::{collections::BTreeMap, sync::Arc};
use tokio::{net::TcpListener, task::JoinHandle};

/// The fault of a POST whose key is new.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Fault {
    /// Nothing is done, and the key's answer is 500.
    FailsBefore,
    /// The request is carried out, and the key's answer is 500.
    FailsAfter,
    /// The request is carried out, the answer is lost, and the key is forgotten at once.
    LostAndForgotten,
    /// The answer is 400 `parameter_unknown`.
    Refused,
}

/// A response with the status 429.
#[derive(Clone, Copy)]
pub struct Refusal {
    pub code: &'static str,
    pub retry_after_s: Option<u32>,
}

/// Decides if a request gets a 429.
pub type Limit = Box<dyn FnMut(&Request) -> Option<Refusal> + Send>;

#[derive(Default)]
pub struct Books {
    pub intents: Vec<Value>,
    pub refunds: Vec<Value>,
    pub disputes: Vec<Value>,
    /// The first answers by key.
    pub keys: BTreeMap<String, (u16, Value)>,
    /// By the end of the path.
    pub faults: Vec<(&'static str, Fault)>,
    /// Every GET gets a 503.
    pub lookups_fail: bool,
    /// Every list with a filter by date gets a 500.
    pub filters_fail: bool,
    /// Payments stay `processing`, and refunds stay `pending`.
    pub decides_later: bool,
    pub posts: Vec<Request>,
    pub limit: Option<Limit>,
    /// Number of requests that got a 429.
    pub refused: usize,
}

pub struct Stripe {
    pub url: String,
    books: Arc<Mutex<Books>>,
    serving: JoinHandle<()>,
}

impl Stripe {
    pub async fn open() -> Self {
        let listener = TcpListener::bind("127.0.0.1:0").await.expect("a port");
        let url = format!("http://{}", listener.local_addr().expect("an address"));
        let books = Arc::<Mutex<Books>>::default();
        let router = Router::new().fallback(answer).with_state(books.clone());
        let serving = tokio::spawn(async move {
            let options = quorate::http::Options::default();
            quorate_http::serve(listener, router, &options, std::future::pending::<()>()).await.expect("it serves");
        });
        Self { url, books, serving }
    }

    pub fn books(&self) -> MutexGuard<'_, Books> {
        self.books.lock()
    }
}

impl Drop for Stripe {
    fn drop(&mut self) {
        self.serving.abort();
    }
}

async fn answer(
    State(books): State<Arc<Mutex<Books>>>,
    method: Method,
    uri: Uri,
    headers: HeaderMap,
    body: Bytes,
) -> Response {
    let header = |name: &str| headers.get(name).and_then(|value| value.to_str().ok());
    let is_query = method == Method::GET;
    let form = if is_query { uri.query().unwrap_or_default().as_bytes() } else { &body[..] };
    let request = Request::read(is_query, uri.path(), header("idempotency-key"), form).expect("a form with a key");
    if let Some(refusal) = books.lock().refusal(&request) {
        let mut response = (StatusCode::TOO_MANY_REQUESTS, error(429, refusal.code).1.to_string()).into_response();
        if let Some(seconds) = refusal.retry_after_s {
            response.headers_mut().insert("retry-after", seconds.into());
        }
        return response;
    }
    let answer = match header("authorization") == Some(&format!("Bearer {API_KEY}")) {
        false => Some(error(401, "api_key_expired")),
        true if is_query => Some(books.lock().get(&request)),
        true => books.lock().post(&request),
    };
    match answer {
        Some((status, body)) => (StatusCode::from_u16(status).expect("a status"), body.to_string()).into_response(),
        None => Body::from_stream(futures::stream::iter([Err::<Bytes, _>("lost on purpose")])).into_response(),
    }
}

impl Books {
    /// The amounts that customers have paid.
    pub fn charges(&self) -> Vec<i64> {
        let paid = self.intents.iter().filter(|intent| intent["status"] == "succeeded");
        paid.filter_map(|intent| intent["amount_received"].as_i64()).collect()
    }

    fn refusal(&mut self, request: &Request) -> Option<Refusal> {
        let refusal = self.limit.as_mut()?(request)?;
        self.refused += 1;
        Some(refusal)
    }

    fn get(&self, request: &Request) -> (u16, Value) {
        if self.lookups_fail {
            return error(503, "away");
        }
        if self.filters_fail && request.form.contains_key("created[gte]") {
            return error(500, "internal");
        }
        let lists =
            [("/v1/refunds", &self.refunds), ("/v1/payment_intents", &self.intents), ("/v1/disputes", &self.disputes)];
        if let Some((_, objects)) = lists.iter().find(|(path, _)| request.path == *path) {
            let is_meant =
                |object: &&Value| request.intent().is_empty() || object["payment_intent"] == request.intent();
            let mut data: Vec<&Value> = objects.iter().rev().filter(is_meant).collect();
            let after = data.iter().position(|refund| refund["id"] == request.text("starting_after"));
            data.drain(..after.map_or(0, |at| at + 1));
            let limit: usize = request.text("limit").parse().expect("a limit");
            return (200, json!({"has_more": data.len() > limit, "data": data[..limit.min(data.len())]}));
        }
        let id = request.path.rsplit('/').next().expect("an id");
        let object = self.intents.iter().chain(&self.refunds).chain(&self.disputes).find(|object| object["id"] == id);
        let found = object.map(|object| (200, object.clone())).or_else(|| self.keys.get(id).cloned());
        found.unwrap_or_else(|| error(404, "resource_missing"))
    }

    /// `None` if the answer is lost.
    fn post(&mut self, request: &Request) -> Option<(u16, Value)> {
        self.posts.push(request.clone());
        if let Some(first) = self.keys.get(&request.key) {
            return Some(first.clone());
        }
        let fault = self.faults.iter().find(|(end, _)| request.path.ends_with(end)).map(|(_, fault)| *fault);
        let answer = match fault {
            None => self.carry_out(request),
            Some(Fault::Refused) => return Some(error(400, "parameter_unknown")),
            Some(Fault::FailsBefore) => error(500, "internal"),
            Some(Fault::FailsAfter) => {
                self.carry_out(request);
                error(500, "internal")
            }
            Some(Fault::LostAndForgotten) => {
                self.carry_out(request);
                return None;
            }
        };
        self.keys.insert(request.key.clone(), answer.clone());
        Some(answer)
    }

    fn carry_out(&mut self, request: &Request) -> (u16, Value) {
        let action = request.path.rsplit('/').next().expect("an action");
        let mut object = match action {
            "payment_intents" | "refunds" => created(request),
            _ => return self.change(request, action),
        };
        if action == "refunds" {
            object["id"] = format!("re_{}", self.refunds.len() + 1).into();
            object["status"] = if self.decides_later { "pending" } else { "succeeded" }.into();
            object["currency"] = self.intents[0]["currency"].clone();
            self.refunds.push(object.clone());
            return (200, object);
        }
        object["id"] = format!("pi_{}", self.intents.len() + 1).into();
        object["status"] =
            if object["payment_method"].is_null() { "requires_payment_method" } else { "requires_confirmation" }.into();
        // The generic gateway charges with its first request.
        let answer = if request.text("capture").is_empty() { (200, object.clone()) } else { self.confirm(&mut object) };
        self.intents.push(object);
        answer
    }

    fn change(&mut self, request: &Request, action: &str) -> (u16, Value) {
        let at = self.intents.iter().position(|intent| intent["id"] == request.intent()).expect("an intent");
        let mut intent = self.intents[at].clone();
        let may_redirect = intent["automatic_payment_methods[allow_redirects]"] != "never";
        let answer = match (action, intent["status"].as_str().expect("a status")) {
            ("confirm", _) if may_redirect && request.text("return_url").is_empty() => error(400, "parameter_missing"),
            ("confirm", "requires_confirmation") => self.confirm(&mut intent),
            ("confirm", "requires_payment_method") if !request.text("confirmation_token").is_empty() => {
                intent["payment_method"] = request.text("confirmation_token").replace("ctoken_", "pm_").into();
                self.confirm(&mut intent)
            }
            ("capture", "requires_capture") => {
                intent["amount_received"] = request.amount("amount_to_capture").into();
                intent["status"] = "succeeded".into();
                (200, intent.clone())
            }
            ("cancel", status) if status.starts_with("requires_") => {
                (intent["status"], intent["last_payment_error"]) = ("canceled".into(), Value::Null);
                (200, intent.clone())
            }
            _ => error(400, "payment_intent_unexpected_state"),
        };
        self.intents[at] = intent;
        answer
    }

    fn confirm(&self, intent: &mut Value) -> (u16, Value) {
        let status = match intent["payment_method"].as_str() {
            Some("pm_declined") => {
                intent["status"] = "requires_payment_method".into();
                return (402, json!({"error": {"type": "card_error", "decline_code": "insufficient_funds"}}));
            }
            Some("pm_without_mandate") => {
                return (400, json!({"error": {"type": "invalid_request_error", "message": "A mandate is required."}}));
            }
            Some("pm_3ds") => "requires_action",
            Some(method @ ("pm_voucher" | "pm_transfer")) => {
                let kind =
                    if method == "pm_voucher" { "oxxo_display_details" } else { "display_bank_transfer_instructions" };
                intent["next_action"] = json!({"type": kind, kind: {"hosted_voucher_url": "https://pay.example/1"}});
                "requires_action"
            }
            _ if self.decides_later => "processing",
            _ if intent["capture_method"] == "manual" => "requires_capture",
            _ => "succeeded",
        };
        (intent["status"], intent["amount_received"]) = (status.into(), intent["amount"].clone());
        (200, intent.clone())
    }
}

/// An object with the members of the request's form.
fn created(request: &Request) -> Value {
    let mut object = json!({"metadata": {}});
    for (name, value) in &request.form {
        match name.strip_prefix("metadata[").and_then(|rest| rest.strip_suffix(']')) {
            Some(key) => object["metadata"][key] = value.as_str().into(),
            None => object[name] = value.as_str().into(),
        }
    }
    object["amount"] = request.amount("amount").into();
    object
}

fn error(status: u16, code: &str) -> (u16, Value) {
    (status, json!({"error": {"type": "invalid_request_error", "code": code}}))
}
