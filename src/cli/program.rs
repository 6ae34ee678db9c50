//! [`Program`]: an app with the whole command line.

use super::{Failure, args::AddedCommands};
use crate::{Builder, Cluster};
use axum::Router;
use futures::{FutureExt as _, future::LocalBoxFuture};
use std::{error::Error, process::ExitCode};

/// The name is also that of a system user in the systemd unit.
const NAME_BYTES_MAX: usize = 32;

/// Turns an app into a complete server, with the commands `node`, `dev`, `init`, `chaos` and those for operators.
///
/// ```no_run
/// use axum::{Router, extract::State, routing::get};
/// use quorate::prelude::*;
///
/// async fn node_name(State(cluster): State<Cluster>) -> String {
///     cluster.name().to_owned()
/// }
///
/// fn main() -> std::process::ExitCode {
///     Program::new("booking", env!("CARGO_PKG_VERSION"))
///         .node(|builder| builder.app(booking::app()))
///         .routes(|cluster| Router::new().route("/node", get(node_name)).with_state(cluster))
///         .run()
/// }
/// ```
#[must_use = "a program does nothing until it runs"]
pub struct Program {
    pub(super) name: String,
    pub(super) version: String,
    pub(super) about: Option<String>,
    pub(super) commands: Vec<AddedCommands>,
    pub(super) examples: Examples,
    /// Only the command `quorate` sets this. An app may have the feature `jemalloc`, but does not get that allocator.
    pub(super) has_jemalloc: bool,
    setups: Vec<Setup>,
    registrations: Vec<Box<dyn FnOnce(Builder) -> Builder>>,
    routes: Routes,
}

type Setup = Box<dyn FnOnce(Program) -> LocalBoxFuture<'static, Result<Program, Box<dyn Error>>>>;

/// The app's own routes.
#[derive(Default)]
pub(super) struct Routes(Vec<Box<dyn FnOnce(Cluster) -> Router>>);

/// The texts of the general commands that depend on the app.
#[derive(Clone, Copy)]
pub(super) struct Examples {
    /// The lines of `--help` that come before those of `dev`, `status` and `init`.
    pub first_steps: &'static str,
    /// The requests that `dev` suggests, for the addresses of the first and the last node.
    pub requests: fn(&str, &str) -> String,
    /// The arguments of `tokens create` that `init` suggests.
    pub token: &'static str,
}

impl Program {
    /// `name` is the name of the executable, which help texts, hints and generated files use. It has up to 32 ASCII
    /// letters, digits, `-` and `_`, and begins with a letter. `version` is the node's [`Builder::app_version`].
    pub fn new(name: impl Into<String>, version: impl Into<String>) -> Self {
        Self {
            name: name.into(),
            version: version.into(),
            about: None,
            commands: Vec::new(),
            examples: Examples { first_steps: "", requests: |_, _| String::new(), token: "reports --role read" },
            has_jemalloc: false,
            setups: Vec::new(),
            registrations: Vec::new(),
            routes: Routes::default(),
        }
    }

    /// Sets the first line of `--help`.
    pub fn about(mut self, about: impl Into<String>) -> Self {
        self.about = Some(about.into());
        self
    }

    /// Registers the entities, actors, handlers and apps of each node. Several calls add up.
    pub fn node(mut self, register: impl FnOnce(Builder) -> Builder + 'static) -> Self {
        self.registrations.push(Box::new(register));
        self
    }

    /// Adds routes to those of each node. Yours come first, and `http.tokens` do not protect them, as with
    /// [`Cluster::serve`]. The node's metrics count their requests. Several calls add up.
    pub fn routes(mut self, routes: impl FnOnce(Cluster) -> Router + 'static) -> Self {
        self.routes.0.push(Box::new(routes));
        self
    }

    /// Awaits the app's own set-up before a node starts. It gets this program, and returns it with the parts that need
    /// the set-up. An error ends the process with its message and the exit code 1.
    ///
    /// Only `node`, `dev --test` and `salvage` call it, so the other commands work without the app's other systems.
    ///
    /// ```no_run
    /// use quorate::prelude::*;
    ///
    /// fn main() -> std::process::ExitCode {
    ///     Program::new("mailer", env!("CARGO_PKG_VERSION"))
    ///         .setup(async |program| {
    ///             let footer = tokio::fs::read_to_string("footer.txt").await?;
    ///             let sign = move |_, text: String| std::future::ready(Ok(text + &footer));
    ///             Ok(program.node(|builder| builder.task_handler("sign", sign)))
    ///         })
    ///         .run()
    /// }
    /// ```
    pub fn setup(mut self, setup: impl AsyncFnOnce(Self) -> Result<Self, Box<dyn Error>> + 'static) -> Self {
        self.setups.push(Box::new(|program| async move { setup(program).await }.boxed_local()));
        self
    }

    /// Runs the command that the arguments of this process name. Return the result from a `main` that is not `async`:
    /// each command starts the tokio runtime that it needs.
    #[must_use = "return it from `main`"]
    pub fn run(self) -> ExitCode {
        super::run(self)
    }

    /// Finds the mistakes of the program's author.
    pub(super) fn check(&self) -> Result<(), Failure> {
        if !is_name(&self.name) {
            return Err(Failure::usage(format!(
                "{:?} cannot be the name of a program; give `Program::new` up to {NAME_BYTES_MAX} ASCII letters, digits, \
                 `-` and `_`, with a letter first",
                self.name
            )));
        }
        if tokio::runtime::Handle::try_current().is_ok() {
            return Err(Failure::usage(
                "`Program::run` starts its own tokio runtime; remove `#[tokio::main]`, and await things in `Program::setup`",
            ));
        }
        Ok(())
    }

    /// Awaits the set-up, and registers the app.
    pub(super) async fn build(mut self, builder: Builder) -> Result<(Builder, Routes), Failure> {
        let name = self.name.clone();
        while !self.setups.is_empty() {
            let setup = self.setups.remove(0);
            self = setup(self).await.map_err(|error| {
                Failure::operation(format!("the set-up of {name} failed: {}", with_causes(&*error)))
            })?;
        }
        let builder = builder.app_version(self.version);
        Ok((self.registrations.into_iter().fold(builder, |builder, register| register(builder)), self.routes))
    }
}

impl Routes {
    /// The app's routes around those of the node.
    pub fn router(self, cluster: &Cluster) -> Router {
        match self.0.into_iter().map(|routes| routes(cluster.clone())).reduce(Router::merge) {
            Some(own) => cluster.router_around(quorate_http::__private::counted(own)),
            None => cluster.whole_router(),
        }
    }
}

fn is_name(name: &str) -> bool {
    let is_plain = name.bytes().all(|byte| byte.is_ascii_alphanumeric() || b"-_".contains(&byte));
    is_plain && name.len() <= NAME_BYTES_MAX && name.starts_with(|first: char| first.is_ascii_alphabetic())
}

/// The messages of an error and of its causes. Many errors repeat the message of their cause, which then appears once.
fn with_causes(error: &dyn Error) -> String {
    let mut text = error.to_string();
    for cause in std::iter::successors(error.source(), |cause| (*cause).source()).map(ToString::to_string) {
        if !text.contains(&cause) {
            text = format!("{text}: {cause}");
        }
    }
    text
}

#[cfg(test)]
mod tests {
    use super::*;
    use anyhow::Context as _;
    use axum::{body::Body, http::Request, routing::get};
    use tower::ServiceExt as _;

    #[test]
    fn name_must_be_safe_in_files_and_shells() {
        assert_eq!(Program::new("box-office_2", "1").check(), Ok(()));
        for name in ["", "-x", "two words", "a/b", "a\nb", "é", &"a".repeat(NAME_BYTES_MAX + 1)] {
            assert!(matches!(Program::new(name, "1").check(), Err(Failure::Usage(_))), "{name:?}");
        }
    }

    #[tokio::test]
    async fn async_main_is_refused_with_the_fix() {
        let refused = Program::new("tickets", "1").check().expect_err("refused").to_string();
        assert!(refused.contains("remove `#[tokio::main]`"), "{refused}");
    }

    #[tokio::test]
    async fn failed_setup_names_its_causes() {
        let program = Program::new("tickets", "1").setup(async |program| {
            "x".parse::<u16>().context("cannot read POOL_SIZE")?;
            Ok(program)
        });
        let expected = "the set-up of tickets failed: cannot read POOL_SIZE: invalid digit found in string";
        assert_eq!(program.build(Cluster::in_memory(1)).await.err(), Some(Failure::operation(expected)));
    }

    #[tokio::test]
    async fn node_has_the_version_and_the_routes_from_before_and_in_the_setup() {
        let program = Program::new("tickets", "1.2.3").routes(|_| Router::new().route("/first", get("1")));
        let program = program.setup(async |program| Ok(program.routes(|_| Router::new().route("/second", get("2")))));
        let (builder, routes) = program.build(Cluster::in_memory(1)).await.expect("the set-up succeeds");
        let cluster = builder.start().await.expect("it starts");
        assert!(cluster.all_members_run("1.2.3"));
        let router = routes.router(&cluster);
        for path in ["/first", "/second", "/readyz", "/console"] {
            let request = Request::get(path).body(Body::empty()).expect("a request");
            assert_eq!(router.clone().oneshot(request).await.expect("infallible").status(), 200, "{path}");
        }
        let metrics = quorate_telemetry::metrics().render();
        assert!(metrics.contains(r#"quorate_http_requests_total{route="/second",status="200"} 1"#), "{metrics}");
        cluster.shutdown().await;
    }
}
