"""The commands and their options, from the `--help` of each."""

import re
from collections import Counter
from collections.abc import Iterator
from typing import NamedTuple

from .markdown import escape, table
from .source import Binary, SourceError

HELP = re.compile(
    r"(?P<about>(?s:.*?))Usage: (?P<usage>(?:.+\n)+)"
    r"(?P<commands>(?:\nCommands.*:\n(?: .*\n)+)*)"
    r"(?P<lists>(?:\n(?:Arguments|Options):\n(?:\n? .*\n)+?(?=\n\S|\n  [a-zA-Z]|\Z))*)"
    r"(?P<notes>(?s:.*))"
)
# The text of an option follows on its line, or on lines that are indented further.
OPTION = re.compile(r"^ {2,6}([-<\[]\S*(?: \S+)*)(.*\n(?:\n? {10}.*\n)*)", re.MULTILINE)
NOTE = re.compile(r"\[(env|default|possible values|alias)(?:es)?: ([^]]*)\]")
# An option that this many commands have with the same text is explained only once.
COMMON_FROM = 8


class Option(NamedTuple):
    form: str
    meaning: str


class Command(NamedTuple):
    name: str
    about: str
    usage: str
    options: list[Option]
    notes: str

    @property
    def anchor(self) -> str:
        return self.name.replace(" ", "-")


def render(binary: Binary) -> str:
    top, *commands = walk(binary)
    counts = Counter(option for command in commands for option in command.options)
    common = [option for option, count in counts.items() if count >= COMMON_FROM]
    overview = ([f"[`{one.name}`](#{one.anchor})", one.about] for one in commands if one.name.count(" ") == 1)
    blocks = ["## All commands", table(["command", "purpose"], overview), *notes(top.notes)]
    blocks += ["## Common options", "Each command below says which of these it takes.", options_table(common)]
    return "\n\n".join(blocks + [block for command in commands for block in section(command, common)])


def walk(binary: Binary, *path: str) -> Iterator[Command]:
    """A command, and then all commands below it."""
    name = " ".join(["quorate", *path])
    parts = HELP.fullmatch(binary.output(*path, "--help"))
    if not parts or not parts["about"].strip():
        raise SourceError(f"`{name} --help` must begin with a description and the usage")
    usage = "\n".join(line.strip() for line in parts["usage"].splitlines())
    options = [Option(form, meaning(text)) for form, text in OPTION.findall(parts["lists"]) if "--help" not in form]
    for option in options:
        if not option.meaning:
            raise SourceError(f"`{name} --help` does not explain {option.form}")
    yield Command(name, sentence(parts["about"]), usage, options, parts["notes"].strip("\n"))
    for inner in re.findall(r"^  (\S+)", parts["commands"], re.MULTILINE):
        if inner != "help":
            yield from walk(binary, *path, inner)


def meaning(text: str) -> str:
    """The help of an option as sentences, followed by its values, its default and its environment variable."""
    notes = dict(NOTE.findall(text))
    prose, _, listed = NOTE.sub("", text).partition("Possible values:")
    values = [
        f"`{value}`: {sentence(about)}" for value, about in re.findall(r"^ *- (\S+): +(.*)", listed, re.MULTILINE)
    ]
    parts = [sentence(prose), *values]
    if "possible values" in notes:
        parts.append(f"Values: `{notes['possible values'].replace(', ', '`, `')}`.")
    if default := notes.get("default"):
        # A default with a space in it is a description, and no value.
        parts.append(f"Default: {default if ' ' in default else f'`{default}`'}.")
    if "alias" in notes:
        parts.append(f"Other name: `{notes['alias']}`.")
    if "env" in notes:
        parts.append(f"Environment variable: `{notes['env'].rstrip('=')}`.")
    return " ".join(parts).strip()


def sentence(text: str) -> str:
    text = escape(" ".join(text.split()))
    return text if not text or text.endswith((".", "…")) else f"{text}."


def section(command: Command, common: list[Option]) -> Iterator[str]:
    yield f"{'#' * (command.name.count(' ') + 1)} {command.name}"
    yield command.about
    yield f"```text\n{command.usage}\n```"
    if own := [option for option in command.options if option not in common]:
        yield options_table(own)
    if shared := [f"`{option.form.split()[0]}`" for option in command.options if option in common]:
        yield f"It takes these [common options](#common-options): {', '.join(shared)}."
    yield from notes(command.notes)


def options_table(options: list[Option]) -> str:
    return table(["option", "meaning"], ([f"`{option.form}`", option.meaning] for option in options))


def notes(text: str) -> Iterator[str]:
    """The paragraphs after the options. One with examples or indented lines keeps its layout."""
    for paragraph in filter(None, text.split("\n\n")):
        # The first line of the notes has lost its indentation in the source.
        paragraph = re.sub(r"^(?=quorate |curl |--)", "  ", paragraph)
        yield f"```text\n{paragraph}\n```" if re.search(r"^  ", paragraph, re.MULTILINE) else escape(paragraph)
