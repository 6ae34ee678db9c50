//! Answers on connections that are not served.

use super::connection::Stream;
use crate::api::{
    headers::{REQUEST_ID, TRACE_ID, Trace},
    problem::{Code, MEDIA_TYPE, Problem},
};
use axum::{
    body::Body,
    http::{HeaderValue, Request, Response, header},
};
use hyper::{body::Incoming, server::conn::http1, service::Service};
use hyper_util::rt::TokioIo;
use std::{convert::Infallible, time::Duration};

/// Maximum time for a refused connection to send its request and to read the refusal.
pub(super) const REFUSAL_TIMEOUT: Duration = Duration::from_secs(1);

/// The reason why a connection is not served.
#[derive(Debug, Clone, Copy)]
pub(super) enum Refusal {
    TooManyConnections,
    /// The client sends HTTP to a port for HTTPS.
    NeedsTls,
}

impl Refusal {
    /// Answers the first request, and closes the connection.
    pub async fn answer(self, stream: Stream, mut http: http1::Builder) {
        http.keep_alive(false).header_read_timeout(REFUSAL_TIMEOUT);
        let answering = http.serve_connection(TokioIo::new(stream), self);
        // Ignore the result: the client does not have to read the response.
        _ = tokio::time::timeout(REFUSAL_TIMEOUT, answering).await;
    }

    fn problem(self) -> Problem {
        let code = Code::TooManyConnections;
        match self {
            Self::TooManyConnections => Problem::new(code, code.title()).retry_after(1),
            Self::NeedsTls => Problem::new(Code::BadRequest, "this port accepts HTTPS only; write https:// in the URL"),
        }
    }
}

impl Service<Request<Incoming>> for Refusal {
    type Response = Response<Body>;
    type Error = Infallible;
    type Future = std::future::Ready<Result<Response<Body>, Infallible>>;

    fn call(&self, request: Request<Incoming>) -> Self::Future {
        let trace = Trace::of(request.headers());
        let problem = self.problem();
        let mut response = Response::new(Body::from(problem.render(&trace.trace_id).to_string()));
        *response.status_mut() = problem.code.status();
        let headers = response.headers_mut();
        headers.insert(header::CONTENT_TYPE, HeaderValue::from_static(MEDIA_TYPE));
        if let Some(seconds) = problem.retry_after_s {
            headers.insert(header::RETRY_AFTER, seconds.into());
        }
        headers.insert(REQUEST_ID, trace.request_id);
        if let Ok(trace_id) = HeaderValue::from_str(&trace.trace_id) {
            headers.insert(TRACE_ID, trace_id);
        }
        std::future::ready(Ok(response))
    }
}
