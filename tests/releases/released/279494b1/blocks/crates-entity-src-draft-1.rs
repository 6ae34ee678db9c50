use quorate_entity::{Context, Decision, Draft, Entity};

struct Points;

impl Entity for Points {
    const TYPE: &'static str = "points";
    type State = u64;
    type Command = u64;
    type Event = u64;
    type Reply = u64;
    type Rejection = String;

    fn decide(points: &u64, earned: u64, _: &Context<'_>) -> Decision<Self> {
        let mut draft = Draft::<Self>::new(points);
        draft.emit(earned);
        if *points < 100 && draft.state >= 100 {
            draft.emit(10); // a bonus
        }
        draft.accept_with(|points| *points)
    }

    fn evolve(points: &mut u64, added: &u64) {
        *points += added;
    }
}

let context = Context { id: "ada", version: 1, now_ms: 0, random: 0 };
assert!(matches!(Points::decide(&95, 5, &context), Decision::Accept { reply: 110, .. }));
