//! Connects erasures and retention with the included apps, the store of backups and the configuration.

#[cfg(feature = "program")]
pub(crate) mod restored;

use crate::{
    cluster::{AppBuilder, StartError},
    config::Config,
};
use quorate_erasure::{Delays, Kind, Kinds, Reader, Recorder};
use quorate_http::App;
use std::{sync::Arc, time::Duration};

/// Registers the erasures of the apps that are registered, and the retention of the shop.
pub(crate) fn register(runtime: AppBuilder, config: &Config) -> Result<AppBuilder, StartError> {
    #[cfg(feature = "shop")]
    let runtime = with_retention(runtime, &config.shop.retention)?;
    let kinds = kinds(&runtime);
    if kinds.is_empty() {
        return Ok(runtime);
    }
    let recorder = recorder(config)?;
    #[cfg(feature = "program")]
    let runtime = restored::register(runtime, &kinds, config);
    Ok(quorate_erasure::register(runtime, kinds, recorder))
}

/// The routes of erasures; `None` if nothing can be erased.
pub(crate) fn app(runtime: &AppBuilder, config: &Config) -> Option<App> {
    // The replies under idempotency keys are the last rows that have the data.
    let replies = config.shard.idempotency_retention;
    let disks = replies.saturating_add(config.storage.purge_after);
    let delays = Delays { disks, backups: replies.saturating_add(backups_kept(config)) };
    let kinds = kinds(runtime);
    (!kinds.is_empty()).then(|| quorate_erasure::app(kinds, delays, reader(config)))
}

#[cfg_attr(not(any(feature = "shop", feature = "work")), expect(unused_variables, reason = "no app is included"))]
fn kinds(runtime: &AppBuilder) -> Kinds {
    let apps: Vec<Option<Vec<Arc<dyn Kind>>>> = vec![
        #[cfg(feature = "shop")]
        runtime.has_entity::<quorate_shop::Order>().then(quorate_shop::erasure::kinds),
        #[cfg(feature = "work")]
        crate::work::is_registered(runtime).then(quorate_work::erasure::kinds),
    ];
    apps.into_iter().flatten().flatten().collect()
}

#[cfg(feature = "shop")]
fn with_retention(
    runtime: AppBuilder,
    retention: &quorate_shop::retention::Retention,
) -> Result<AppBuilder, StartError> {
    if let Some(invalid) = retention.problems().first() {
        return Err(StartError::Config(invalid.to_string()));
    }
    let has_shop = crate::shop::is_registered(&runtime);
    Ok(if has_shop { quorate_shop::retention::register(runtime, retention) } else { runtime })
}

/// Writes the records of erasures beside the backups, if the nodes have a store.
#[cfg(feature = "program")]
fn recorder(config: &Config) -> Result<Option<Recorder>, StartError> {
    let store = config.backup.store().map_err(|error| StartError::Config(format!("`backup.to`: {error}")))?;
    let Some(store) = store else { return Ok(None) };
    let recorder: Recorder = Arc::new(move |cluster: quorate_runtime::Cluster, record: quorate_erasure::Record| {
        let store = store.clone();
        Box::pin(async move {
            let written = store.record_erasure(&cluster, &record.erasure, record.part, &record.entities).await;
            written.map_err(|error| error.to_string())
        })
    });
    Ok(Some(recorder))
}

#[cfg(not(feature = "program"))]
fn recorder(_: &Config) -> Result<Option<Recorder>, StartError> {
    Ok(None)
}

/// Reads those records. A node whose store cannot be opened does not start.
#[cfg(feature = "program")]
fn reader(config: &Config) -> Option<Reader> {
    let store = config.backup.store().ok()??;
    let reader: Reader = Arc::new(move || {
        let store = store.clone();
        Box::pin(async move {
            let records = store.erasures().await.map_err(|error| error.to_string())?;
            records.iter().map(|record| serde_json::to_value(record).map_err(|error| error.to_string())).collect()
        })
    });
    Some(reader)
}

#[cfg(not(feature = "program"))]
fn reader(_: &Config) -> Option<Reader> {
    None
}

/// The latest two backups always stay, and old ones are deleted only after a new one.
#[cfg(feature = "program")]
fn backups_kept(config: &Config) -> Duration {
    config.backup.keep.max(config.backup.every).saturating_add(config.backup.every)
}

#[cfg(not(feature = "program"))]
fn backups_kept(_: &Config) -> Duration {
    Duration::ZERO
}
