//! A program with the apps that the variable `APPS` names, for the tests of `chaos`.

use quorate::prelude::*;

fn main() -> std::process::ExitCode {
    let register = |builder: Builder| match std::env::var("APPS").as_deref() {
        Ok("shop") => builder.app(Shop::new()),
        Ok("hooks") => builder.app(Shop::new().before_order(async |_, order| Ok(order))),
        Ok("work") => builder.app(Work::new()),
        _ => builder,
    };
    Program::new("chosen-apps", "1").node(register).run()
}
