"""Lists of names, and their files.

A list maps each thing to its members: a type to its methods, a command to its flags. A file has one line per thing:
`thing: member member`.
"""

from pathlib import Path

Names = dict[str, set[str]]


def read(file: Path) -> Names:
    lines = (line.rpartition(": ") if ": " in line else (line, "", "") for line in file.read_text().splitlines())
    return {thing: set(members.split()) for thing, _, members in lines}


def write(file: Path, names: Names) -> None:
    lines = (f"{thing}: {' '.join(sorted(members))}" if members else thing for thing, members in sorted(names.items()))
    file.parent.mkdir(parents=True, exist_ok=True)
    file.write_text("".join(f"{line}\n" for line in lines))


def missing(released: Names, today: Names) -> list[str]:
    """The things and members that have disappeared."""
    found = [thing for thing in released if thing not in today]
    found += [f"{thing}: {member}" for thing in released.keys() & today for member in released[thing] - today[thing]]
    return sorted(found)
