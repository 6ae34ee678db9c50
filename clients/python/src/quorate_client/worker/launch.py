"""Starts child processes: as forks of the supervisor where that is safe, or else as new interpreters.

A fork takes milliseconds, and shares the memory of the imported code. But it has none of its parent's threads, and
shares its parent's connections. So if the import of the app leaves a thread or an open connection, each child imports
the app itself. The same holds for an exit handler of the program: in a fork it would clean up what others still use.

A thread that the import starts then runs in the supervisor and in each child.
"""

from __future__ import annotations

import contextlib
import fcntl
import gc
import json
import logging
import os
import stat
import sys
import warnings
from collections.abc import Sequence

from ..app import Quorate
from ..values import codec_loop
from . import child, interpreter, logs, signals
from .channel import shared_file
from .child import Descriptors
from .loading import load, own_modules

log = logging.getLogger("quorate.worker")


class Launcher:
    """Create it right after the import of the app, before the supervisor opens files of its own."""

    def __init__(
        self, app: Quorate, name: str, *, log_level: str, threads_max: int, exiting: Sequence[str] = ()
    ) -> None:
        """`exiting` are the program's modules that have registered an exit handler."""
        self._app = app
        self._settings = {"name": name, "log_level": log_level, "threads_max": threads_max, "path": sys.path}
        self._threads_max = threads_max
        app.sync.close()
        codec_loop.stop()
        self._obstacle = _obstacle() or next((f"`{module}` has an exit handler" for module in exiting), None)
        if self._obstacle:
            log.info("each process imports the app itself, because %s", self._obstacle)
            # The modules of a large project do not fit into a command line.
            modules = shared_file()
            os.write(modules, json.dumps(own_modules(app)).encode())
            os.set_inheritable(modules, True)
            self._settings |= {"modules": modules, "argv": sys.argv}
        signals.reset_in_forks()

    @property
    def imports_again(self) -> bool:
        return self._obstacle is not None

    def start(self, descriptors: Descriptors) -> int:
        """Returns the process id. Call it outside of asyncio tasks: a fork would count as being inside that task."""
        return self._spawn(descriptors) if self._obstacle else self._fork(descriptors)

    def _fork(self, descriptors: Descriptors) -> int:
        sys.stdout.flush()
        sys.stderr.flush()
        with warnings.catch_warnings():
            # The only other threads are asyncio's, which resolve host names.
            warnings.simplefilter("ignore", DeprecationWarning)
            pid = os.fork()
        if pid:
            return pid

        def prepare() -> Quorate:
            # The collector would copy the shared pages, and finalize the supervisor's objects.
            gc.freeze()
            interpreter.disown_finalizers()
            _disconnect(keep=descriptors)
            return self._app

        child.main(prepare, descriptors, self._threads_max)

    def _spawn(self, descriptors: Descriptors) -> int:
        for descriptor in descriptors:
            os.set_inheritable(descriptor, True)
        settings = json.dumps({**self._settings, "descriptors": descriptors}, default=str)
        return os.posix_spawn(sys.executable, [sys.executable, "-m", __name__, settings], os.environ)


def _obstacle() -> str | None:
    """The reason why a fork of this process would not work."""
    if not os.path.isdir("/proc/self/task"):
        return "forks are safe only on Linux"
    if len(os.listdir("/proc/self/task")) > 1:
        return "the import has started a thread"
    for descriptor in _private_files():
        target = os.readlink(f"/proc/self/fd/{descriptor}")
        # An inheritable file comes from the program that started the worker. A socket may come from a C library.
        if not os.get_inheritable(descriptor) or target.startswith("socket:"):
            return f"the import has opened {target}"
    return None


def _private_files() -> list[int]:
    """The open files that two processes cannot share: all but the standard streams, devices and logs."""
    found = []
    for descriptor in map(int, os.listdir("/proc/self/fd")):
        with contextlib.suppress(OSError):  # The directory itself is closed again.
            mode, flags = os.fstat(descriptor).st_mode, fcntl.fcntl(descriptor, fcntl.F_GETFL)
            is_log = stat.S_ISREG(mode) and flags & os.O_ACCMODE == os.O_WRONLY
            if descriptor > 2 and not is_log and not stat.S_ISCHR(mode):
                found.append(descriptor)
    return found


def _disconnect(keep: Descriptors) -> None:
    """Drops the supervisor's connections and pipes, whose other ends must notice when the supervisor closes them.

    Their numbers stay taken, because objects of the supervisor may still close them.
    """
    with open(os.devnull, "rb") as nothing:
        for descriptor in _private_files():
            if descriptor not in keep and not os.get_inheritable(descriptor):
                os.dup2(nothing.fileno(), descriptor, inheritable=False)


def _serve_spawned(text: str) -> None:
    settings = json.loads(text)
    sys.path[:] = settings["path"]
    sys.argv[:] = settings["argv"]
    # All children share the position in this file.
    modules = json.loads(os.pread(settings["modules"], os.fstat(settings["modules"]).st_size, 0))
    os.close(settings["modules"])

    def prepare() -> Quorate:
        with logs.around_import(settings["log_level"]):
            return load(settings["name"], modules)

    child.main(prepare, Descriptors(*settings["descriptors"]), settings["threads_max"])


if __name__ == "__main__":
    _serve_spawned(sys.argv[1])
