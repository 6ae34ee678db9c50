//! Prints the API's description, as a node with the shop and the task queues serves it at `/openapi.json`.

#[allow(clippy::print_stdout)]
fn main() {
    let app = quorate::shop::app(&quorate::shop::gateway::Options::default()).and(quorate::work::app());
    println!("{}", quorate::http::openapi::document(app.description));
}
