"""Imports the app that a worker runs."""

from __future__ import annotations

import importlib
import importlib.util
import inspect
import logging
import os
import sys
from collections.abc import Sequence

from ..app import Quorate
from .sharing import is_library

log = logging.getLogger("quorate.worker")


def load(name: str, further: Sequence[str] = ()) -> Quorate:
    """The app in a module: `package.module:variable`. It also imports the modules in `further`."""
    module, _, variable = name.partition(":")
    if os.getcwd() not in sys.path:
        sys.path.insert(0, os.getcwd())
    _set_up_django()
    imported = importlib.import_module(module)
    # The module may have named the settings.
    _set_up_django()
    for other in further:
        try:
            importlib.import_module(other)
        except Exception as error:
            log.warning("the supervisor has the module `%s`, but its child cannot import it: %s", other, error)
    app = getattr(imported, variable or "app", None)
    if not isinstance(app, Quorate):
        raise SystemExit(
            f"error: `{name}` is no Quorate object; name one as module:variable, for example shop.tasks:app"
        )
    return app


def own_modules(app: Quorate) -> list[str]:
    """The program's modules in this process. `manage.py` and Django's checks import more of them than `load` does."""
    declaring = {task.__module__ for task in app.functions.values()} | {kind.module for kind in app.kinds.values()}
    packages = {str(module).partition(".")[0] for module in declaring} - {"quorate_client"}
    names = [name for name in list(sys.modules) if not name.endswith("main__") and not _is_being_imported(name)]
    return [name for name in names if name.partition(".")[0] in packages or not is_library(name)]


def _is_being_imported(name: str) -> bool:
    """The import of such a module has started the worker. In a child, it would start another one."""
    spec = inspect.getattr_static(sys.modules.get(name), "__spec__", None)
    return bool(getattr(spec, "_initializing", False))


def _set_up_django() -> None:
    if os.environ.get("DJANGO_SETTINGS_MODULE") and importlib.util.find_spec("django"):
        from .django_project import set_up

        set_up()
