"""Servers of Debian's `postgresql`, on loopback."""

import os
import shutil
from pathlib import Path

from .processes import Servers, output
from .waiting import retry_until

# PostgreSQL refuses to run as root.
AS_OWNER = ["setpriv", "--reuid=postgres", "--regid=postgres", "--clear-groups"] if os.geteuid() == 0 else []
INITDB = ["initdb", "--username=postgres", "--encoding=UTF8", "--auth=trust"]


def start(servers: Servers, name: str, port: int, *settings: str, create: list[str] = INITDB) -> None:
    """Starts a server with settings such as `shared_buffers=1GB`. The command `create` fills its folder."""
    data = servers.folder.resolve() / name
    data.mkdir(mode=0o700)
    if AS_OWNER:
        servers.folder.chmod(0o711)
        shutil.chown(data, "postgres")
    output(*AS_OWNER, program(create[0]), *create[1:], "-D", data, env={"HOME": str(data)}, cwd=data)
    options = ["-h", "127.0.0.1", "-p", str(port), "-k", "", *(f"--{setting}" for setting in settings)]
    servers.start(name, *AS_OWNER, program("postgres"), "-D", data, *options, cwd=data)
    retry_until(f"{name} is ready", lambda: sql(port, "-c", "SHOW data_directory").strip() == str(data))


def sql(port: int, *arguments: str | Path) -> str:
    """Runs psql. The rows are lines, with `|` between the columns."""
    return output(program("psql"), "-XqAt", "-v", "ON_ERROR_STOP=1", url(port), *arguments)


def url(port: int) -> str:
    return f"postgresql://postgres@127.0.0.1:{port}/postgres"


def program(name: str) -> Path:
    return max(Path("/usr/lib/postgresql").glob(f"*/bin/{name}"))
