//! The name of the program that this process runs. Hints name its commands.

use std::sync::OnceLock;

const DEFAULT_NAME: &str = "quorate";
/// The marks with which our texts begin a command.
const QUOTES: [&str; 3] = ["`", "“", "<code>"];
/// An app's program lacks these commands of the included apps, so they keep their name.
const ONLY_IN_QUORATE: [&str; 9] =
    ["bench", "demo", "documents", "erase", "mirror", "queues", "reconcile", "sagas", "webhooks"];

static NAME: OnceLock<String> = OnceLock::new();

/// Sets the name. Only the first call has an effect.
pub fn set_name(name: &str) {
    _ = NAME.set(name.to_owned());
}

/// The name of an app's program, or else `quorate`.
pub fn name() -> &'static str {
    NAME.get().map_or(DEFAULT_NAME, String::as_str)
}

/// Puts the program's name into the quoted commands of one of our own texts, such as "see `quorate status`".
pub fn named(text: &str) -> String {
    with_name(text, name())
}

fn with_name(text: &str, name: &str) -> String {
    let mut parts = text.split(DEFAULT_NAME);
    let mut named = parts.next().unwrap_or_default().to_owned();
    for after in parts {
        let is_command = QUOTES.iter().any(|quote| named.ends_with(quote)) && after.starts_with([' ', '`']);
        let is_only_in_quorate = ONLY_IN_QUORATE.iter().any(|command| after.trim_start().starts_with(command));
        named += if is_command && !is_only_in_quorate { name } else { DEFAULT_NAME };
        named += after;
    }
    named
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_quoted_commands_get_the_name() {
        let text = "`quorate status` reads `quorate_up` in /etc/quorate for `quorate queues` and `quorate`";
        assert_eq!(
            with_name(text, "tickets"),
            "`tickets status` reads `quorate_up` in /etc/quorate for `quorate queues` and `tickets`"
        );
    }
}
