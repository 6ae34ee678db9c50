//! `quorate dev --test`: one node in memory, for the tests of programs that use Quorate.
//!
//! It is the real server. Only its clock differs: `POST /admin/v1/test/clock` moves it forward. No other node has that
//! route, and this one listens only on loopback.

mod clock;

use crate::{
    Cluster,
    cli::{Failure, Program, args, output, signals::Signals},
    cluster::Clock,
};
use tokio::net::{TcpListener, lookup_host};

/// Serves until a signal. The node has nothing to save, so it then ends at once.
pub(super) async fn run(args: &args::Dev, program: Program) -> Result<(), Failure> {
    let mut signals = Signals::listen()?;
    if args.stop_on_stdin_eof {
        signals = signals.and_stdin();
    }
    let listener = listen(&args.http).await?;
    let address = listener.local_addr().map_err(|error| Failure::operation(format!("--http: {error}")))?;
    let (clock, hand) = Clock::movable();
    let builder = Cluster::in_memory(1).clock(clock);
    #[cfg(feature = "shop")]
    let builder = with_shop_settings(builder)?;
    let (builder, routes) = program.build(builder).await?;
    let cluster = builder.start().await.map_err(|error| Failure::operation(error.to_string()))?;
    let options = quorate_http::Options::default();
    let router = clock::route(cluster.clone(), hand).fallback_service(routes.router(&cluster));
    output::answer(&format!("1 node ready in memory, for tests: http://{address}\n"))?;
    tokio::select! {
        _ = signals.next() => Ok(()),
        served = quorate_http::serve(listener, router, &options, std::future::pending()) => {
            served.map_err(|error| Failure::operation(format!("serving HTTP failed: {error}")))
        }
    }
}

/// Takes only the variables of `[shop]`. Others may name a real gateway or a real store of backups.
#[cfg(feature = "shop")]
fn with_shop_settings(builder: crate::Builder) -> Result<crate::Builder, Failure> {
    let of_shop = crate::cli::config::variables().filter(|(name, _)| name.starts_with("QUORATE__SHOP__"));
    let options = crate::Config::load(None, of_shop, [])?.shop;
    Ok(builder.configure(move |config| config.shop.clone_from(&options)))
}

async fn listen(http: &str) -> Result<TcpListener, Failure> {
    let address = lookup_host(http).await.ok().and_then(|mut found| found.find(|address| address.ip().is_loopback()));
    let address = address.ok_or_else(|| {
        Failure::usage(format!("--http {http}: a node for tests listens only on loopback, as in 127.0.0.1:8080"))
    })?;
    TcpListener::bind(address)
        .await
        .map_err(|error| Failure::operation(format!("--http {http}: {error}; port 0 takes any free port")))
}
