//! Formats the fields of spans and events as text. Every command has a span, so this must be quick.

use std::{
    cell::Cell,
    error::Error,
    fmt::{self, Debug, Write as _},
};
use tracing::field::{Field, Visit};
use tracing_subscriber::{
    field::{RecordFields, VisitOutput as _},
    fmt::{
        FormatFields,
        format::{DefaultVisitor, Writer},
    },
};

/// Size of the buffer that a thread keeps for the fields of its next span or event.
const TEXT_BYTES_KEPT: usize = 512;

/// Writes all fields at once. The text of a span would otherwise be reallocated several times.
pub(super) struct BufferedFields;

impl<'w> FormatFields<'w> for BufferedFields {
    fn format_fields<R: RecordFields>(&self, mut writer: Writer<'w>, fields: R) -> fmt::Result {
        thread_local! {
            static TEXT: Cell<String> = const { Cell::new(String::new()) };
        }
        // A thread that is ending may still log.
        let mut visitor = Visitor { text: TEXT.try_with(Cell::take).unwrap_or_default(), result: Ok(()) };
        fields.record(&mut visitor);
        let mut text = visitor.result.map(|()| visitor.text)?;
        writer.write_str(&text)?;
        text.clear();
        text.shrink_to(TEXT_BYTES_KEPT);
        _ = TEXT.try_with(|kept| kept.set(text));
        Ok(())
    }
}

/// Writes the same text as [`DefaultVisitor`], which spends half of its time on styles that are turned off.
struct Visitor {
    text: String,
    result: fmt::Result,
}

impl Visitor {
    fn by_default(&mut self, record: impl FnOnce(&mut DefaultVisitor<'_>)) {
        let is_empty = self.text.is_empty();
        let mut default = DefaultVisitor::new(Writer::new(&mut self.text), is_empty);
        record(&mut default);
        self.result = self.result.and(default.finish());
    }
}

impl Visit for Visitor {
    fn record_debug(&mut self, field: &Field, value: &dyn Debug) {
        let name = field.name();
        if name == "message" || name.starts_with("log.") || name.starts_with("r#") {
            return self.by_default(|default| default.record_debug(field, value));
        }
        if !self.text.is_empty() {
            self.text.push(' ');
        }
        self.text.push_str(name);
        self.text.push('=');
        self.result = self.result.and(write!(self.text, "{value:?}"));
    }

    fn record_str(&mut self, field: &Field, value: &str) {
        self.by_default(|default| default.record_str(field, value));
    }

    fn record_error(&mut self, field: &Field, value: &(dyn Error + 'static)) {
        self.by_default(|default| default.record_error(field, value));
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::{
        io::{self, read_to_string},
        sync::Mutex,
    };
    use tracing_subscriber::fmt::format::DefaultFields;

    fn logged(fields: impl for<'w> FormatFields<'w> + Send + Sync + 'static) -> String {
        let (reader, writer) = io::pipe().unwrap();
        let lines = tracing_subscriber::fmt().with_ansi(false).without_time().with_writer(Mutex::new(writer));
        tracing::subscriber::with_default(lines.fmt_fields(fields).finish(), || {
            let _span = tracing::error_span!("command", entity = %"order/a", r#type = 7).entered();
            let error: &dyn Error = &io::Error::other("\x1b[1m");
            tracing::error!(log.line = 3, text = "a\nb", error, list = ?[1, 2], "a \x1b[31m message");
        });
        read_to_string(reader).unwrap()
    }

    #[test]
    fn text_is_that_of_the_default_format() {
        let line = logged(BufferedFields);
        assert!(line.contains("command{entity=order/a type=7}") && !line.contains('\x1b'), "{line}");
        assert_eq!(line, logged(DefaultFields::new()));
    }
}
