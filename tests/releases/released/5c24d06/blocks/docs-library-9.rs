// after this decision the entity is as if it had never been: no events, no state, in no list
Command::Delete => Decision::reply(()).with(Effect::cancel_schedule("reminder")).with(Effect::erase()),
// the new event contains the whole state, so the older ones are not needed
Command::Put(value) => Decision::accept(vec![Event::Put(value)], ())
    .with(Effect::forget_history())
    .with(Effect::versions_from(context.now_ms)),
