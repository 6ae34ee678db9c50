use quorate::prelude::*;

fn mail(server: String) -> impl App {
    quorate::app(move |builder| {
        builder.task_handler("send-email", move |_, to: String| std::future::ready(Ok(format!("{to} via {server}"))))
    })
}

let builder = Cluster::in_memory(1).app(mail("localhost".into()));
