//! Joins the steps of one HTTP request, so that they share one admission and one outcome.

use super::{Door, Entry, Pass, Ticket, Work};
use quorate_entity::GroupId;
use std::cell::{Cell, RefCell};

tokio::task_local! {
    static SCOPE: Scope;
}

struct Scope {
    /// `None` if the route needs no admission.
    request: RefCell<Option<Request>>,
    /// The number of steps that have taken effect, or still may.
    changes: Cell<u32>,
}

struct Request {
    method: &'static str,
    route: Box<dyn AsRef<str> + Send>,
    /// True once a step may have changed something.
    has_begun: bool,
    pass: Option<Pass>,
}

/// The admission of the request that the present Tokio task handles.
pub(crate) enum Current {
    /// This is its first step.
    New(Entry),
    /// It has no ticket during and after a long wait.
    Begun(Option<Ticket>),
}

/// Runs the handler of a client's request. Only its first step can be refused. `route` is its method and the template of
/// its path; without one, the handler's steps are admitted as those of no request.
pub fn as_one_request<F: Future>(
    route: Option<(&'static str, Box<dyn AsRef<str> + Send>)>,
    handler: F,
) -> impl Future<Output = F::Output> {
    let request = route.map(|(method, route)| Request { method, route, has_begun: false, pass: None });
    SCOPE.scope(Scope { request: RefCell::new(request), changes: Cell::new(0) }, handler)
}

/// Counts a step of the present request that may take effect. A command is counted before it is sent, because its
/// handler may stop waiting for it.
pub fn add_change() {
    _ = SCOPE.try_with(|scope| scope.changes.set(scope.changes.get().saturating_add(1)));
}

/// Takes back one [`add_change`]: the step was refused, or it has changed nothing that a client can see.
pub fn remove_change() {
    _ = SCOPE.try_with(|scope| scope.changes.set(scope.changes.get().saturating_sub(1)));
}

/// True if a step of the present request may have taken effect. The refusal of another step is then not true of the request.
pub fn may_have_changed() -> bool {
    SCOPE.try_with(|scope| scope.changes.get() > 0).unwrap_or(false)
}

/// Says that the present request now waits for something that is no work of the cluster, such as a worker.
pub fn begin_long_wait() {
    with_request(|request| request.pass = None);
    super::memory::release_for_wait();
}

/// `None` outside of a request.
pub(crate) fn current(door: &Door, group: Option<GroupId>) -> Option<Current> {
    with_request(|request| {
        if request.has_begun {
            return Current::Begun(request.pass.as_ref().map(|pass| pass.ticket));
        }
        Current::New(door.enter(Work { verb: request.method, name: (*request.route).as_ref(), group }))
    })
}

/// Gives a pass to the present request. Returns it if there is none, or if a concurrent step has brought one.
pub(crate) fn keep_for_request(pass: Pass) -> Option<Pass> {
    let mut pass = Some(pass);
    with_request(|request| {
        request.has_begun = true;
        if request.pass.is_none() {
            request.pass = pass.take();
        }
    });
    pass
}

/// REFUSED-MEANS-UNCHANGED: a step that needs no admission calls this, if it can change something.
pub(crate) fn note_begun() {
    with_request(|request| request.has_begun = true);
}

fn with_request<T>(act: impl FnOnce(&mut Request) -> T) -> Option<T> {
    SCOPE.try_with(|scope| scope.request.borrow_mut().as_mut().map(act)).ok().flatten()
}
