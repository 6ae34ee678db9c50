//! Joins the steps of one HTTP request, so that they share one admission.

use super::{Door, Entry, Pass, Ticket, Work};
use quorate_entity::GroupId;
use std::cell::RefCell;

tokio::task_local! {
    static REQUEST: RefCell<Option<Request>>;
}

struct Request {
    method: &'static str,
    route: Box<dyn AsRef<str> + Send>,
    /// True once a step may have changed something.
    has_begun: bool,
    pass: Option<Pass>,
}

/// The admission of the request that the present task handles.
pub(crate) enum Current {
    /// This is its first step.
    New(Entry),
    /// It has no ticket during and after a long wait.
    Begun(Option<Ticket>),
}

/// Runs the handler of a client's request. Only its first step can be refused. `route` is its method and the template of
/// its path; without one, the handler's steps count as those of no request.
pub fn as_one_request<F: Future>(
    route: Option<(&'static str, Box<dyn AsRef<str> + Send>)>,
    handler: F,
) -> impl Future<Output = F::Output> {
    let request = route.map(|(method, route)| Request { method, route, has_begun: false, pass: None });
    REQUEST.scope(RefCell::new(request), handler)
}

/// Says that the present request now waits for something that is no work of the cluster, such as a worker.
pub fn begin_long_wait() {
    with_request(|request| request.pass = None);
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
    REQUEST.try_with(|request| request.borrow_mut().as_mut().map(act)).ok().flatten()
}
