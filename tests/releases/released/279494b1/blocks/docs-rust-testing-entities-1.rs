use quorate::testing::{World, explore};
use quorate::{Context, Decision, Effect, Entity};
use serde::{Deserialize, Serialize};
use std::time::Duration;

struct Seat;

#[derive(Serialize, Deserialize)]
enum Command {
    Hold { by: String },
    Expire,
}

impl Entity for Seat {
    const TYPE: &'static str = "seat";
    type State = Option<String>; // the holder
    type Command = Command;
    type Event = Option<String>;
    type Reply = ();
    type Rejection = String;

    fn decide(holder: &Option<String>, command: Command, context: &Context<'_>) -> Decision<Self> {
        match command {
            Command::Hold { .. } if holder.is_some() => Decision::reject("the seat is taken"),
            Command::Hold { by } => Decision::accept(vec![Some(by.clone())], ())
                .with(Effect::schedule::<Self>("expiry", context.now_ms + 900_000, &Command::Expire))
                .with(Effect::job("send-email", "held", by)),
            Command::Expire => Decision::accept(vec![None], ()),
        }
    }

    fn evolve(holder: &mut Option<String>, event: &Option<String>) {
        holder.clone_from(event);
    }
}

explore(0..500, |seed| {
    let mut world = World::new(seed).entity::<Seat>().task_handler("send-email", |_, to: String| Ok(to));
    world.ask::<Seat>("A-12", Command::Hold { by: "ada".into() }).unwrap();
    assert!(world.ask::<Seat>("A-12", Command::Hold { by: "bob".into() }).is_err());
    world.advance(Duration::from_secs(900));
    assert_eq!(world.state::<Seat>("A-12"), None);
    assert!(world.dead_letters().is_empty());
});

// Events as a release stored them: see "Stored events" below.
quorate::testing::assert_events_readable::<Seat>(1, "0 a3616461\n1 c0", &[Some("ada".into()), None]);
