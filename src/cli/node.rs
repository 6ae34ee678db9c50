//! `quorate node`: runs one node from its configuration to its drain.
//!
//! ```text
//! config ─▶ data directory ─▶ ports ─▶ the app's set-up ─▶ runtime ─▶ HTTP ─┬ signal ─▶ drain ─▶ exit 0
//!                                                                           └ fatal error ─▶ exit 1
//! ```
//!
//! Ports and directory are checked here first, because an error here can name the configuration key.

#[cfg(feature = "otlp")]
use super::otlp;
use super::{
    Failure, Program, args, config, output,
    program::Routes,
    signals::{Signals, survive_reload_signals},
};
use crate::{Cluster, Config, cluster, config::Loaded};
use quorate_runtime::{__private::warn_of_loopback, cluster::StartError};
use quorate_storage as storage;
use quorate_telemetry as telemetry;
use std::{
    fs, io,
    net::{TcpListener, UdpSocket},
    path::Path,
    time::Duration,
};

pub(super) fn run(args: &args::Node, program: Program) -> Result<(), Failure> {
    let loaded = config::load(&args.settings)?;
    let Loaded { config, sources } = loaded.clone();
    // A configuration from a pipe cannot be read again.
    let can_restart = args.settings.config.as_ref().is_none_or(|file| file.is_file());
    if config.node.memory_max.is_some() && !program.has_jemalloc && can_restart {
        super::allocator::restart_with_fixed_threshold();
    }
    if config.node.seeds.is_empty() {
        return Err(Failure::usage(format!(
            "`node.seeds` ({}) is empty; name the cluster's seeds with --seeds A,B,C, or this node alone for a cluster of one: --seeds {}",
            sources.of("node.seeds"),
            config.node.advertised()
        )));
    }
    config.cluster.resolve_secret().map_err(Failure::usage)?;
    config.http.check_files().map_err(Failure::usage)?;
    config.check_exposure().map_err(Failure::usage)?;
    let (traces, warnings) = traces(&config)?;
    let (exporter, spans) = traces.unzip();
    telemetry::__private::Stderr::detach().map_err(super::no_runtime)?;
    match telemetry::init(&config.telemetry, exporter) {
        // The app has installed its own subscriber, which gets the log. It would not export the traces. The
        // variables of OpenTelemetry are then meant for the app.
        Err(telemetry::Error::AlreadySet) if spans.is_none() || config.telemetry.otlp_endpoint.is_none() => {}
        Err(telemetry::Error::AlreadySet) => {
            return Err(Failure::usage(
                "`telemetry.otlp_endpoint` is set, but the program has its own subscriber; export the traces there",
            ));
        }
        Err(error) => return Err(Failure::usage(error.to_string())),
        Ok(()) => warnings.iter().for_each(|warning| tracing::warn!("{warning}")),
    }
    loaded.log_container();
    usable_directory(&config.node.data_dir)?;
    let http = bind_http(&config)?;
    if let Ok(bound) = http.local_addr() {
        warn_of_loopback("node.http", &config.node.http, bound);
    }
    try_cluster_port(&config)?;
    let runtime = super::multi_threaded()?;
    let result = runtime.block_on(live(loaded, http, args, program));
    // A thread that is still blocked after the drain must not delay the exit.
    runtime.shutdown_timeout(Duration::from_secs(1));
    if let Some(spans) = spans {
        spans.send_last();
    }
    result
}

/// The export of traces if there is one, and the warnings about the variables of OpenTelemetry.
type Traces<S> = (Option<(telemetry::Exporter, S)>, Vec<String>);

/// Begins to export traces, if the configuration or the environment asks for it.
#[cfg(feature = "otlp")]
fn traces(config: &Config) -> Result<Traces<otlp::Spans>, Failure> {
    let mut variables = otlp::Variables::of_process();
    let started = otlp::start(config.telemetry.otlp_endpoint.as_deref(), &mut variables, &config.node.name);
    Ok((started.map_err(Failure::usage)?, variables.into_warnings()))
}

#[cfg(not(feature = "otlp"))]
fn traces(config: &Config) -> Result<Traces<NoSpans>, Failure> {
    match &config.telemetry.otlp_endpoint {
        None => Ok((None, Vec::new())),
        Some(_) => Err(Failure::usage("`telemetry.otlp_endpoint` is set, but this build has no feature `otlp`")),
    }
}

#[cfg(not(feature = "otlp"))]
enum NoSpans {}

#[cfg(not(feature = "otlp"))]
impl NoSpans {
    fn send_last(&self) {}
}

/// Starts the node, serves, and drains after a signal. Ends at once after a fatal error.
async fn live(loaded: Loaded, http: TcpListener, args: &args::Node, program: Program) -> Result<(), Failure> {
    let config = &loaded.config;
    let mut signals = Signals::listen()?;
    survive_reload_signals()?;
    if args.drain_on_stdin_eof {
        signals = signals.and_stdin();
    }
    let (cluster, routes) = tokio::select! {
        started = start(loaded.clone(), program, args.allow_faults) => started?,
        why = signals.next() => {
            // The node has no shards to hand over yet.
            output::note(&format!("{why}: {} stops during its start", config.node.name));
            return Ok(());
        }
    };
    let http = tokio::net::TcpListener::from_std(http)
        .map_err(|error| Failure::operation(format!("cannot serve HTTP: {error}")))?;
    let router = routes.router(&cluster);
    let served = cluster::serve::until_stopped(&cluster, http, router, signals).await;
    served.map_err(|error| Failure::operation(error.to_string()))
}

async fn start(loaded: Loaded, program: Program, allow_faults: bool) -> Result<(Cluster, Routes), Failure> {
    let (mut builder, routes) = program.build(loaded.into_builder()).await?;
    if allow_faults {
        tracing::warn!(
            "this node was started with --allow-faults: every client of its HTTP interface can inject faults"
        );
        builder = builder.allow_faults();
    }
    Ok((builder.start().await.map_err(refused)?, routes))
}

fn refused(error: StartError) -> Failure {
    match error {
        StartError::Config(text) => Failure::usage(text),
        other => Failure::operation(other.to_string()),
    }
}

/// Creates the directory if necessary, and tests it with a file. The file is empty, because a node must start on a
/// full disk.
fn usable_directory(dir: &Path) -> Result<(), Failure> {
    let probe = dir.join(".quorate-probe");
    let create = || fs::File::create(&probe).map(drop);
    let tried = storage::create_data_dir(dir).and_then(|()| create()).and_then(|()| fs::remove_file(&probe));
    tried.map_err(|error| {
        Failure::operation(format!(
            "`node.data_dir` = {}: {error}; name a directory that this user may write to with --data-dir",
            dir.display()
        ))
    })
}

fn bind_http(config: &Config) -> Result<TcpListener, Failure> {
    let address = &config.node.http;
    let bound =
        TcpListener::bind(address.as_str()).and_then(|listener| listener.set_nonblocking(true).map(|()| listener));
    bound.map_err(|error| Failure::operation(not_bound("node.http", "--http", address, "TCP", &error)))
}

/// Binds the cluster port for TCP and UDP and releases it again. The runtime binds it later.
fn try_cluster_port(config: &Config) -> Result<(), Failure> {
    let address = &config.node.listen;
    let blame = |protocol: &str, error: &io::Error| {
        Failure::operation(not_bound("node.listen", "--listen", address, protocol, error))
    };
    TcpListener::bind(address.as_str()).map_err(|error| blame("TCP", &error))?;
    UdpSocket::bind(address.as_str()).map_err(|error| blame("UDP", &error))?;
    Ok(())
}

fn not_bound(key: &str, flag: &str, address: &str, protocol: &str, error: &io::Error) -> String {
    let port = address.rsplit(':').next().unwrap_or_default();
    match error.kind() {
        io::ErrorKind::AddrInUse => format!(
            "`{key}` = {address}: port {port} ({protocol}) is taken, perhaps by another node; choose another with {flag}, or find the process with `ss -lnp | grep {port}`"
        ),
        io::ErrorKind::PermissionDenied => {
            format!(
                "`{key}` = {address}: this user may not listen on port {port} ({protocol}); choose a port above 1023 with {flag}"
            )
        }
        io::ErrorKind::AddrNotAvailable => {
            format!(
                "`{key}` = {address}: no interface of this machine has that address; choose one with {flag} (0.0.0.0 for all)"
            )
        }
        _ => format!("`{key}` = {address}: {error} ({protocol}); choose another address with {flag}"),
    }
}
