"""Imports the app that a worker runs."""

from __future__ import annotations

import importlib
import importlib.util
import os
import sys

from ..app import Quorate
from .logs import configure_logging as configure_logging


def load(name: str) -> Quorate:
    """The app in a module: `package.module:variable`."""
    module, _, variable = name.partition(":")
    if os.getcwd() not in sys.path:
        sys.path.insert(0, os.getcwd())
    _set_up_django()
    imported = importlib.import_module(module)
    # The module may have named the settings.
    _set_up_django()
    app = getattr(imported, variable or "app", None)
    if not isinstance(app, Quorate):
        raise SystemExit(
            f"error: `{name}` is no Quorate object; name one as module:variable, for example shop.tasks:app"
        )
    return app


def _set_up_django() -> None:
    if os.environ.get("DJANGO_SETTINGS_MODULE") and importlib.util.find_spec("django"):
        from .django_project import set_up

        set_up()
