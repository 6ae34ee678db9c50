//! The name of the program that this process runs. Hints name its commands.

use std::sync::OnceLock;

const DEFAULT_NAME: &str = "quorate";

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
    let commands = ["`quorate ", "`quorate`", "“quorate ", "<code>quorate "];
    commands.iter().fold(text.to_owned(), |text, command| text.replace(command, &command.replace(DEFAULT_NAME, name)))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_quoted_commands_get_the_name() {
        let text = "`quorate status` reads `quorate_up` in /etc/quorate for quorate and `quorate`";
        assert_eq!(
            with_name(text, "tickets"),
            "`tickets status` reads `quorate_up` in /etc/quorate for quorate and `tickets`"
        );
    }
}
