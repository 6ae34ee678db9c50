"""Checks that the reference pages agree with the code, or updates them.

    python -m reference [--update] ROOT BINARY

The introduction of each page is written by hand. Everything after the line that begins with `<!-- Generated` comes
from the code.
"""

import argparse
import sys
from pathlib import Path

from . import commands, configuration, errors, metrics, pages, routes
from .source import Binary, SourceError


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--update", action="store_true", help="write the pages instead of checking them")
    parser.add_argument("root", type=Path)
    parser.add_argument("binary", type=Path)
    arguments = parser.parse_args()
    root, binary = arguments.root.resolve(), Binary(arguments.binary.resolve())
    try:
        generated = {
            "errors.md": errors.render(root),
            "configuration.md": configuration.render(root, binary),
            "metrics.md": metrics.render(root),
            "commands.md": commands.render(binary),
            **routes.render(binary.openapi()),
        }
        differences = [pages.refresh(root, name, text, write=arguments.update) for name, text in generated.items()]
    except SourceError as error:
        sys.exit(f"error: {error}")
    if any(differences) and not arguments.update:
        sys.exit("".join(differences) + "error: these pages differ from the code; run tests/docs/manual/run --update")


if __name__ == "__main__":
    main()
