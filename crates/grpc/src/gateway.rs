//! [`Gateway`]: sends each call to the route of the HTTP interface that does the same.

use axum::{
    Router,
    body::{Body, Bytes, to_bytes},
    extract::ConnectInfo,
    http::{HeaderMap, HeaderValue, Method, StatusCode, Uri, header},
};
use percent_encoding::{AsciiSet, NON_ALPHANUMERIC, utf8_percent_encode};
use quorate_http::__private::peer_of;
use serde::{Serialize, de::DeserializeOwned};
use serde_json::Value;
use std::{net::SocketAddr, time::Duration};
use tonic::{
    Code, Request, Response, Status,
    metadata::{AsciiMetadataValue, MetadataMap},
};
use tower::ServiceExt;

/// The metadata of an error that holds its stable code: see docs/reference/errors.md.
const ERROR_CODE: &str = "x-error-code";
/// The members of a problem that a client acts on, and the metadata of the error that holds each.
const ERROR_MEMBERS: [(&str, &str); 2] = [("reason", "x-error-reason"), ("starting_after", "x-error-starting-after")];
/// Maximum size of an error's message. It is sent as a header, and can repeat any part of the request.
const DETAIL_BYTES_MAX: usize = 4096;
/// Everything else is encoded in a path.
const ENCODED: &AsciiSet = &NON_ALPHANUMERIC.remove(b'-').remove(b'.').remove(b'_').remove(b'~');

/// Implements the services. Cheap to clone.
#[derive(Clone)]
pub struct Gateway {
    http: Router,
}

impl Gateway {
    pub fn new(http: Router) -> Self {
        Self { http }
    }

    /// Sends a GET request with the fields of the message as its query.
    pub async fn get<Q: Serialize, R: DeserializeOwned>(
        &self,
        path: &str,
        request: Request<Q>,
    ) -> Result<Response<R>, Status> {
        let (metadata, extensions, message) = request.into_parts();
        let uri = format!("{path}?{}", query(&message)?);
        parse(self.send(peer_of(&extensions), Method::GET, &uri, metadata, Vec::new()).await?)
    }

    /// Sends a POST request with the message as its body.
    pub async fn post<Q: Serialize, R: DeserializeOwned>(
        &self,
        path: &str,
        request: Request<Q>,
    ) -> Result<Response<R>, Status> {
        self.write(Method::POST, path, request).await
    }

    /// Sends a request with the message as its body.
    pub async fn write<Q: Serialize, R: DeserializeOwned>(
        &self,
        method: Method,
        path: &str,
        request: Request<Q>,
    ) -> Result<Response<R>, Status> {
        let (metadata, extensions, message) = request.into_parts();
        let mut body = Vec::new();
        serde_path_to_error::serialize(&message, &mut serde_json::Serializer::new(&mut body))
            .map_err(|error| invalid(&format!("{}: {}", error.path(), error.inner())))?;
        // Only the body is counted while the route works.
        drop(message);
        parse(self.send(peer_of(&extensions), method, path, metadata, body).await?)
    }

    /// Sends a request with the metadata of the call as its headers. Returns the headers of the response as metadata.
    ///
    /// A node without tokens checks the address of the `client`, and the audit log names it.
    pub async fn send(
        &self,
        client: Option<SocketAddr>,
        method: Method,
        uri: &str,
        metadata: MetadataMap,
        body: Vec<u8>,
    ) -> Result<Response<Bytes>, Status> {
        let mut request = axum::http::Request::new(Body::from(body));
        if let Some(client) = client {
            request.extensions_mut().insert(ConnectInfo(client));
        }
        *request.uri_mut() =
            Uri::try_from(uri).map_err(|error| invalid(&format!("the request is too long: {error}")))?;
        // All of them: some protect against requests that other web sites have a browser send.
        *request.headers_mut() = metadata.into_headers();
        let headers = request.headers_mut();
        headers.remove(header::CONTENT_LENGTH);
        headers.insert(header::CONTENT_TYPE, HeaderValue::from_static("application/json"));
        if method == Method::GET {
            // There is no call whose answer is "not modified".
            headers.remove(header::IF_NONE_MATCH);
        }
        *request.method_mut() = method;

        let response = self.http.clone().oneshot(request).await.unwrap_or_else(|never| match never {});
        let (mut head, body) = response.into_parts();
        let body = to_bytes(body, usize::MAX).await.map_err(|error| Status::internal(error.to_string()))?;
        head.headers.remove(header::CONTENT_LENGTH);
        if !head.status.is_success() {
            return Err(refusal_of(head.status, head.headers, &body));
        }
        // The extensions keep the memory of the response counted.
        Ok(Response::from_parts(MetadataMap::from_headers(head.headers), body, head.extensions))
    }
}

/// The fields of a message as the query of a URI.
pub fn query<Q: Serialize>(message: &Q) -> Result<String, Status> {
    serde_urlencoded::to_string(message).map_err(|error| invalid(&error.to_string()))
}

/// Takes a field out of a message, for the path of the request.
pub fn segment(name: &str, field: &mut String) -> Result<String, Status> {
    match std::mem::take(field).as_str() {
        "" => Err(invalid(&format!("{name}: is missing"))),
        value => Ok(utf8_percent_encode(value, ENCODED).to_string()),
    }
}

/// Asks the route to wait. It waits for whole seconds.
pub fn prefer_wait<T>(request: &mut Request<T>, wait: Option<prost_types::Duration>) {
    let Some(wait) = wait.and_then(|wait| Duration::try_from(wait).ok()) else { return };
    let seconds = wait.as_secs() + u64::from(wait.subsec_nanos() > 0);
    if let Ok(value) = AsciiMetadataValue::try_from(format!("wait={seconds}")) {
        request.metadata_mut().insert("prefer", value);
    }
}

/// Makes a change conditional. Version 0 means that the resource must not exist.
pub fn set_condition(metadata: &mut MetadataMap, if_version: Option<u64>) {
    let (name, value) = match if_version {
        None => return,
        Some(0) => ("if-none-match", "*".to_owned()),
        Some(version) => ("if-match", format!("\"{version}\"")),
    };
    if let Ok(value) = AsciiMetadataValue::try_from(value) {
        metadata.insert(name, value);
    }
}

fn parse<R: DeserializeOwned>(response: Response<Bytes>) -> Result<Response<R>, Status> {
    let (metadata, body, extensions) = response.into_parts();
    let message = serde_json::from_slice(&body)
        .map_err(|error| Status::internal(format!("the response of the route is no message: {error}")))?;
    Ok(Response::from_parts(metadata, message, extensions))
}

/// A message that no route has seen.
pub fn invalid(detail: &str) -> Status {
    refusal(StatusCode::UNPROCESSABLE_ENTITY, "validation-failed", detail, HeaderMap::new())
}

fn refusal_of(status: StatusCode, mut headers: HeaderMap, body: &[u8]) -> Status {
    let problem: Value = serde_json::from_slice(body).unwrap_or_default();
    for (member, name) in ERROR_MEMBERS {
        if let Some(text) = problem[member].as_str()
            && let Ok(value) = HeaderValue::from_str(text)
        {
            headers.insert(name, value);
        }
    }
    let code = problem["code"].as_str().unwrap_or_default();
    let detail = problem["detail"].as_str().unwrap_or_default();
    refusal(status, code, detail, headers)
}

/// The status for a problem of the HTTP interface.
pub fn refusal(status: StatusCode, code: &str, detail: &str, headers: HeaderMap) -> Status {
    let mut metadata = MetadataMap::from_headers(headers);
    if let Ok(code) = AsciiMetadataValue::try_from(code) {
        metadata.insert(ERROR_CODE, code);
    }
    Status::with_metadata(code_of(status, code), &detail[..detail.floor_char_boundary(DETAIL_BYTES_MAX)], metadata)
}

fn code_of(status: StatusCode, code: &str) -> Code {
    match status.as_u16() {
        // The node was built without these routes.
        404 if code == "route-not-found" => Code::Unimplemented,
        401 => Code::Unauthenticated,
        403 => Code::PermissionDenied,
        404 => Code::NotFound,
        408 | 504 => Code::DeadlineExceeded,
        409 => Code::FailedPrecondition,
        412 => Code::Aborted,
        429 | 507 => Code::ResourceExhausted,
        503 => Code::Unavailable,
        400..=499 => Code::InvalidArgument,
        _ => Code::Internal,
    }
}
