use booking::seat::{Command, Seat, Ticket};
use quorate::prelude::*;

async fn send_ticket(context: TaskContext, ticket: Ticket) -> Result<(), TaskError> {
    // Every attempt on every node has the same key: pass it on to the service.
    let file = format!("outbox/{}", context.idempotency_key);
    tokio::fs::write(file, ticket.guest).await.map_err(|error| TaskError::Retry(error.to_string()))
}

let builder = Cluster::in_memory(1)
    .entity::<Seat>()
    .task_handler("send-ticket", send_ticket)
    .task_queue("send-ticket", TaskQueue { concurrency: Some(8), ..TaskQueue::default() });

// In `impl Entity`: the job's end, as a command.
fn task_finished(outcome: TaskOutcome) -> Option<Command> {
    outcome.read::<()>().ok().map(|()| Command::Mailed)
}
