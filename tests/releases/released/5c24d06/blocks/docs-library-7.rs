Decision::accept(events, ()).with(
    TimedTask::new("send-email", "reminder", Mail { to })
        .run_at_ms(context.now_ms + 86_400_000)   // no attempt begins before it
        .deadline_ms(context.now_ms + 90_000_000) // given up at this time
        .retry(Retry { attempts_max: 3, ..Retry::default() }), // the rest comes from the queue
)
