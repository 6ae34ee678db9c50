fn decide(state: &State, command: Command, context: &Context<'_>) -> Decision<Self> {
    match command {
        // tell: a command to another entity (or to oneself)
        Command::Pass { to, n } => Decision::accept(vec![Event::Passed(n)], ())
            .with(Effect::tell::<Counter>(to, &Added(n))),
        // schedule: a command to oneself at a time; the same name again replaces it
        Command::Remind { after_ms } => Decision::accept(vec![Event::Asked], ())
            .with(Effect::schedule::<Self>("reminder", context.now_ms + after_ms, &Command::Due)),
        Command::Forget => Decision::accept(vec![], ()).with(Effect::cancel_schedule("reminder")),
        // task: work for a handler outside, with retries
        Command::Mail(to) => Decision::accept(vec![Event::Mailing], ())
            .with(Effect::task("send-email", "welcome", Mail { to })),
        Command::Mailed(result) => Decision::accept(vec![Event::Mailed { ok: result.is_ok() }], ()),
        Command::Due => Decision::accept(vec![Event::Due], ()),
    }
}

/// How a task ended, as a command to oneself.
fn task_finished(outcome: TaskOutcome) -> Option<Command> {
    Some(Command::Mailed(outcome.read())) // Result<String, String>: what the handler returned
}
