"""Lists of signatures, their files, and the rule for breaks.

A list maps each item to facts about it. A program may rely on any fact, so no fact may disappear, and new ones are
harmless. The first word of a fact marks the exceptions:

    needs …      The program must provide this. It may disappear, but must not appear.
    exactly …    The program both provides and uses this. It must neither appear nor disappear.
    has …        A field or a variant. It must not appear in an item that was `exhaustive`.

A file has one line per item: `item | fact | fact`.
"""

import re
from pathlib import Path

Signatures = dict[str, set[str]]

# The stored commands and events of the included apps. Only these exhaustive enums may gain variants.
STORED = re.compile(
    r"quorate_(shop|work|erasure)::(\w+::)*(Command|Event|Fact)|quorate_shop::(payment::Ask|webhooks::endpoints::What)"
)


def read(file: Path) -> Signatures:
    return {item: set(facts) for item, *facts in (line.split(" | ") for line in file.read_text().splitlines())}


def write(file: Path, signatures: Signatures) -> None:
    file.write_text("".join(" | ".join([item, *sorted(facts)]) + "\n" for item, facts in sorted(signatures.items())))


def breaks(released: Signatures, today: Signatures) -> list[str]:
    """The changes that can break a program. `-` marks a lost fact, and `+` a new one."""
    found = [f"{item} is gone" for item in released if item not in today]
    for item in released.keys() & today:
        old, new = released[item], today[item]
        is_closed = "exhaustive" in old and not ("enum" in old and STORED.fullmatch(item))
        refused = ("needs ", "exactly ", "has ") if is_closed else ("needs ", "exactly ")
        found += [f"{item} - {fact}" for fact in old - new if not fact.startswith("needs ")]
        found += [f"{item} + {fact}" for fact in new - old if fact.startswith(refused)]
    return sorted(found)
