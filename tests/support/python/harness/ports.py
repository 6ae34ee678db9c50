"""Free ports on loopback. For shell scripts, `ports.py COUNT` prints the result of `free_ports`."""

import os
import random
import socket
import sys

# Linux gives higher ports to outgoing connections, so no connection takes the port of a node that is down. The tests of
# the stored formats use lower ones.
PORTS = range(26_000, 32_768)
taken: set[int] = set()


def free_ports(count: int) -> int:
    """The first of `count` ports in a row that are free for TCP and UDP. A process never gets a port twice."""
    firsts = own_ports()[:-count]
    for first in random.sample(firsts, len(firsts)):
        row = range(first, first + count)
        if taken.isdisjoint(row) and all(map(is_free, row)):
            taken.update(row)
            return first
    raise RuntimeError("no free ports")


def own_ports() -> range:
    """Each process of pytest-xdist has its own, because a free port is bound only later."""
    number = int(os.environ.get("PYTEST_XDIST_WORKER", "gw0").removeprefix("gw"))
    size = len(PORTS) // int(os.environ.get("PYTEST_XDIST_WORKER_COUNT", "1"))
    return PORTS[number * size : (number + 1) * size]


def is_free(port: int) -> bool:
    with socket.socket() as tcp, socket.socket(type=socket.SOCK_DGRAM) as udp:
        try:
            tcp.bind(("127.0.0.1", port))
            udp.bind(("127.0.0.1", port))
        except OSError:
            return False
    return True


if __name__ == "__main__":
    print(free_ports(int(sys.argv[1])))
