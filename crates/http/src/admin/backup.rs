//! Takes and restores backups of a cluster. Both are streams of bytes.

use crate::{
    api::{
        Api,
        body::discard,
        conditions::Conditions,
        extract::{Nothing, OptionalJson, Params},
        problem::{Code, Problem},
        schemas::{self, KeyHeader, ProblemResponse},
        time::rfc3339,
    },
    options::Options,
    routes,
    routes::Routes,
};
use axum::{
    Json,
    body::{Body, BodyDataStream, Bytes},
    extract::{Path, Request, State},
    http::{HeaderMap, HeaderName, HeaderValue, Uri, header},
    response::{IntoResponse, Response},
};
use futures::{Stream, StreamExt, stream};
use http_body_util::StreamBody;
use hyper::body::Frame;
use quorate_runtime::{
    __private::{SettingDifference, StoreMark},
    cluster::backup::{BackupId, BrokenOff, RestoreError, RestoredBackup, SECTION_BYTES_MAX},
};
use serde::Serialize;
use std::time::Duration;
use utoipa::ToSchema;

const MEDIA_TYPE: &str = "application/octet-stream";
/// The HTTP trailer that names the cause of a failed backup.
const ERROR_TRAILER: &str = "quorate-backup-error";

pub fn routes() -> Routes {
    routes![backup, restore, accept_difference]
}

/// Take a backup of the whole cluster.
///
/// The backup is the state of the cluster at one moment during this request. Writes wait while that
/// moment is fixed, normally for some milliseconds. Then the file is sent while writes continue. The file
/// is complete only with the trailer at its end: `quorate backup` checks the trailer and every byte
/// before it. The file contains all secrets that entities hold. An `Idempotency-Key` is accepted but has
/// no effect: a backup changes nothing, and the same key takes a new one.
#[utoipa::path(
    post, operation_id = "take_backup", path = "/admin/v1/backup", tag = "administration",
    params(KeyHeader),
    request_body(content = Option<Nothing>, example = json!({})),
    responses(
        (status = 200, description = "The backup", content_type = "application/octet-stream", body = schemas::Binary),
        (status = 409, response = ProblemResponse), (status = 429, response = ProblemResponse),
    )
)]
pub async fn backup(
    State(api): State<Api>,
    uri: Uri,
    conditions: Conditions,
    request_headers: HeaderMap,
    OptionalJson(_nothing): OptionalJson<Nothing>,
) -> Result<Response, Problem> {
    Params::none(&uri)?;
    conditions.refuse_version("a backup has no version")?;
    let backup = api.cluster.backup().await?;
    let name = format!("attachment; filename=\"{}.quorate-backup\"", backup.header().backup);
    let headers = [(header::CONTENT_TYPE, MEDIA_TYPE.to_owned()), (header::CONTENT_DISPOSITION, name)];
    Ok((headers, file_response(backup.into_stream(), &request_headers)).into_response())
}

/// An error aborts the response. A client that accepts HTTP trailers gets the cause in one instead.
fn file_response(file: impl Stream<Item = Result<Bytes, BrokenOff>> + Send + 'static, request: &HeaderMap) -> Response {
    let accepts_trailers = request.get(header::TE).is_some_and(|value| value == "trailers");
    let frames = file.map(move |part| match part {
        Ok(bytes) => Ok(Frame::data(bytes)),
        Err(error) => {
            tracing::warn!(%error, "a backup failed");
            match HeaderValue::from_bytes(error.detail.as_bytes()) {
                Ok(cause) if accepts_trailers => {
                    Ok(Frame::trailers(HeaderMap::from_iter([(HeaderName::from_static(ERROR_TRAILER), cause)])))
                }
                _ => Err(error),
            }
        }
    });
    let declared = accepts_trailers.then_some([(header::TRAILER, ERROR_TRAILER)]);
    (declared, Body::new(StreamBody::new(frames))).into_response()
}

/// Restore a backup.
///
/// The cluster must not have accepted any writes. Its number of shards may differ from that of the cluster
/// that was backed up. Responds once all data is restored and available. Until then, all other requests are refused
/// with 503 `restoring`. If the request is interrupted, send the same backup again, to any node: it
/// continues where it stopped. A different backup replaces the first one. An `Idempotency-Key` is
/// accepted but not needed. A cluster with `backup.to` then repeats the erasures that the backup lacks, in the background.
#[utoipa::path(
    post, operation_id = "restore_backup", path = "/admin/v1/restore", tag = "administration",
    params(KeyHeader),
    request_body(content = schemas::Binary, content_type = "application/octet-stream"),
    responses(
        (status = 200, description = "It is restored", body = RestoredView),
        (status = 408, response = ProblemResponse),
        (status = 409, response = ProblemResponse),
    )
)]
pub async fn restore(
    State(api): State<Api>,
    uri: Uri,
    conditions: Conditions,
    request: Request,
) -> Result<Json<RestoredView>, Problem> {
    Params::none(&uri)?;
    conditions.refuse_version("a backup has no version")?;
    is_binary(request.headers())?;
    let mut body = Incoming::of(request.into_body(), &api.options);
    // Memory for the current section. The whole file is never in memory. A restore must also fit into a small budget.
    let half_of_budget = usize::try_from(api.options.body_memory_max.as_u64() / 2).unwrap_or(usize::MAX);
    let _memory = match api.body_memory.take(SECTION_BYTES_MAX.min(half_of_budget)) {
        Ok(memory) => memory,
        Err(full) => {
            discard(body.body);
            return Err(full);
        }
    };
    match api.cluster.restore_and_compare(body.parts().boxed()).await {
        Ok((restored, differences)) => Ok(Json(RestoredView {
            differing_settings: differences.map(|all| all.into_iter().map(Difference::from).collect()),
            notices: api.cluster.notices().iter().map(ToString::to_string).collect(),
            ..restored.into()
        })),
        Err(error) => {
            let problem = if body.is_silent { body.too_slow() } else { error.into() };
            discard(body.body);
            Err(problem)
        }
    }
}

/// Accept that a setting differs from the restored backup's.
///
/// After a restore into a cluster with another `gateway.kind`, payments wait until the nodes have the old value, or
/// until this request. Repeating it changes nothing. A setting for which no work can wait gets 404.
///
/// The key `backup.to` accepts a store that has lost this cluster's backups, as `quorate backup accept-store` does.
#[utoipa::path(
    delete, operation_id = "accept_restore_difference", path = "/admin/v1/restore/differences/{key}", tag = "administration",
    params(("key" = String, Path, description = "The key of the setting", example = "gateway.kind")),
    responses((status = 200, description = "No work waits for this setting", body = AcceptedSetting))
)]
pub async fn accept_difference(
    State(api): State<Api>,
    Path(key): Path<String>,
    uri: Uri,
    conditions: Conditions,
) -> Result<Json<AcceptedSetting>, Problem> {
    Params::none(&uri)?;
    conditions.refuse_version("a setting has no version")?;
    if key != StoreMark::SETTING && !api.cluster.shared_settings().is_pinned(&key) {
        let key: String = key.chars().take(64).collect();
        return Err(Problem::new(
            Code::NotFound,
            format!("`{key}` is no setting for which work waits after a restore"),
        ));
    }
    api.cluster.accept_setting(&key).await?;
    Ok(Json(AcceptedSetting { key, accepted: true }))
}

fn is_binary(headers: &HeaderMap) -> Result<(), Problem> {
    if headers.contains_key(header::CONTENT_ENCODING) {
        return Err(Problem::new(Code::UnsupportedMediaType, "a backup is sent without a content-encoding"));
    }
    let given = headers.get(header::CONTENT_TYPE).and_then(|value| value.to_str().ok()).unwrap_or_default();
    match given.eq_ignore_ascii_case(MEDIA_TYPE) {
        true => Ok(()),
        false => {
            let detail = format!("the content-type is `{given}`; a backup is sent as {MEDIA_TYPE}");
            Err(Problem::new(Code::UnsupportedMediaType, detail))
        }
    }
}

/// A body of any length that must arrive without long pauses.
struct Incoming {
    body: BodyDataStream,
    silence_max: Duration,
    is_silent: bool,
}

impl Incoming {
    fn of(body: Body, options: &Options) -> Self {
        Self { body: body.into_data_stream(), silence_max: options.body_read_timeout, is_silent: false }
    }

    fn parts(&mut self) -> impl Stream<Item = Result<Bytes, String>> {
        stream::unfold(self, |incoming| async move {
            let part = match tokio::time::timeout(incoming.silence_max, incoming.body.next()).await {
                Ok(part) => part?.map_err(|_| "the body ended before it was complete".to_owned()),
                Err(_) => {
                    incoming.is_silent = true;
                    Err("nothing more came".to_owned())
                }
            };
            Some((part, incoming))
        })
    }

    fn too_slow(&self) -> Problem {
        let seconds = self.silence_max.as_secs_f32();
        Problem::new(Code::RequestTimeout, format!("nothing of the body arrived for {seconds} s"))
    }
}

/// A restored backup.
#[derive(Serialize, ToSchema)]
#[schema(as = RestoredBackup)]
pub struct RestoredView {
    #[schema(value_type = String, example = "6f1f2f0e5d4e4b8f9a540f5f6f1d2c3b", pattern = "^[0-9a-f]{32}$")]
    backup: BackupId,
    /// The cluster that was backed up.
    #[schema(example = "0c5c1bd0a0a84d1e8b1d0e6c1f7a2b3c", pattern = "^[0-9a-f]{32}$")]
    cluster: String,
    #[schema(example = "2026-11-26T10:00:00.000Z")]
    taken_at: String,
    shards: u16,
    /// Number of keys with their values, in all shards.
    pairs: u64,
    /// Length of the file, in bytes.
    bytes: u64,
    /// True if the backup had been restored before, and this request did nothing.
    was_before: bool,
    /// The shared settings that differ from those of the backup. No value if the backup has no record of them.
    differing_settings: Option<Vec<Difference>>,
    /// Facts about this node's settings that nobody may overlook, such as a gateway that moves no money.
    notices: Vec<String>,
}

/// A shared setting in which the cluster differs from the backup that it was restored from.
#[derive(Serialize, ToSchema)]
#[schema(as = RestoreDifference)]
pub struct Difference {
    #[schema(example = "gateway.kind")]
    key: String,
    /// The rest of a sentence that begins with the key, for people. It never has the value of a secret.
    #[schema(example = "is `sandbox`, but was `stripe` in the backup's cluster")]
    detail: String,
    /// The work that waits until the nodes have the backup's value, or until an operator accepts the difference.
    #[schema(example = "payments")]
    blocks: Option<String>,
}

#[derive(Serialize, ToSchema)]
pub struct AcceptedSetting {
    #[schema(example = "gateway.kind")]
    key: String,
    accepted: bool,
}

impl From<SettingDifference> for Difference {
    fn from(SettingDifference { key, detail, blocks }: SettingDifference) -> Self {
        Self { key, detail, blocks: blocks.map(str::to_owned) }
    }
}

impl From<RestoredBackup> for RestoredView {
    fn from(restored: RestoredBackup) -> Self {
        let RestoredBackup { backup, cluster, taken_at_ms, shards, pairs, bytes, was_before } = restored;
        Self {
            backup,
            cluster: cluster.to_string(),
            taken_at: rfc3339(taken_at_ms),
            shards,
            pairs,
            bytes,
            was_before,
            differing_settings: None,
            notices: Vec::new(),
        }
    }
}

impl From<RestoreError> for Problem {
    fn from(error: RestoreError) -> Self {
        let detail = error.to_string();
        match error {
            RestoreError::Damaged(_) => Self::new(Code::DamagedBackup, detail),
            RestoreError::Unreadable(_) => Self::new(Code::BadRequest, detail),
            RestoreError::Incompatible(_) => Self::new(Code::IncompatibleBackup, detail),
            RestoreError::NotEmpty { .. } => Self::new(Code::NotEmpty, detail),
            RestoreError::Superseded { .. } => Self::new(Code::Conflict, detail),
            RestoreError::Unavailable(unavailable) => unavailable.into(),
            other => Self::unmapped(&other),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use http_body_util::BodyExt as _;

    #[test]
    fn a_restored_backup_is_shown_with_its_id_and_time() {
        let restored = RestoredBackup {
            backup: BackupId(1),
            cluster: serde_json::from_value(format!("{:032x}", 2).into()).expect("an id"),
            taken_at_ms: 1_700_000_000_000,
            shards: 4,
            pairs: 5,
            bytes: 6,
            was_before: false,
        };
        let view = serde_json::to_value(RestoredView::from(restored)).expect("JSON");
        assert_eq!(view["backup"], format!("{:032x}", 1));
        assert_eq!(view["taken_at"], "2023-11-14T22:13:20.000Z");
    }

    #[tokio::test]
    async fn failed_backup_is_aborted_unless_the_client_accepts_the_cause_in_a_trailer() {
        let file = || stream::iter([Ok(Bytes::from_static(b"a")), Err(BrokenOff { detail: "no room".into() })]);
        assert!(file_response(file(), &HeaderMap::new()).into_body().collect().await.is_err());
        let response =
            file_response(file(), &HeaderMap::from_iter([(header::TE, HeaderValue::from_static("trailers"))]));
        assert_eq!(response.headers()[header::TRAILER], ERROR_TRAILER);
        let body = response.into_body().collect().await.expect("it ends");
        assert_eq!(body.trailers().expect("a trailer")[ERROR_TRAILER], "no room");
    }

    #[tokio::test]
    async fn a_body_that_falls_silent_is_not_waited_for() {
        let (tx, rx) = tokio::sync::mpsc::channel(1);
        let body = Body::from_stream(stream::unfold(rx, |mut rx: tokio::sync::mpsc::Receiver<Bytes>| async move {
            rx.recv().await.map(|part| (Ok::<_, std::io::Error>(part), rx))
        }));
        let options = Options { body_read_timeout: Duration::from_millis(50), ..Options::default() };
        let mut incoming = Incoming::of(body, &options);
        tx.send(Bytes::from_static(b"a")).await.expect("there is room");
        {
            let mut parts = incoming.parts().boxed();
            assert_eq!(parts.next().await, Some(Ok(Bytes::from_static(b"a"))));
            assert!(matches!(parts.next().await, Some(Err(_))));
        }
        assert!(incoming.is_silent);
        assert_eq!(incoming.too_slow().code, Code::RequestTimeout);
        drop(tx);
    }
}
