"""Tasks that crash, hang, block and fork, and healthy ones that run beside them."""

import asyncio
import ctypes
import multiprocessing
import os
import resource
import signal
import subprocess
import time

from quorate_client import Quorate, current_task
from work import FOLDER, note

app = Quorate()
counted = []


def die(how: str) -> None:
    resource.setrlimit(resource.RLIMIT_CORE, (0, 0))
    if how == "segfault":
        ctypes.string_at(0)
    if how == "exit":
        os._exit(7)
    os.kill(os.getpid(), getattr(signal, how))
    time.sleep(600)


def wait_for(gate: str) -> None:
    while not (FOLDER / gate).exists():
        time.sleep(0.01)


async def wait_for_async(gate: str) -> None:
    while not (FOLDER / gate).exists():  # noqa: ASYNC110
        await asyncio.sleep(0.01)


def began() -> None:
    note(current_task().name, os.getpid())


@app.task
def healthy(gate: str = ".") -> int:
    began()
    wait_for(gate)
    return os.getpid()


@app.task
async def healthy_async(gate: str = ".") -> int:
    began()
    await wait_for_async(gate)
    return os.getpid()


@app.task(queue="once", retries=0)
async def healthy_once(gate: str = ".") -> int:
    began()
    await wait_for_async(gate)
    return os.getpid()


@app.task
async def count() -> int:
    counted.append(1)
    return len(counted)


@app.task
def crash(how: str) -> None:
    began()
    die(how)


@app.task
async def crash_async(how: str) -> None:
    began()
    die(how)


@app.task
async def block(gate: str) -> None:
    began()
    wait_for(gate)


@app.task
async def block_for(seconds: float) -> None:
    time.sleep(seconds)  # noqa: ASYNC251


def start_program() -> None:
    note("programs", os.posix_spawnp("sleep", ["sleep", "600"], os.environ))


@app.task
def hang() -> None:
    """It starts a program, and then holds the interpreter's lock where no signal handler runs."""
    start_program()
    began()
    while True:
        ctypes.PyDLL(None).system(b"exec sleep 600")


@app.task(timeout=0.5)
def slow() -> None:
    try:
        subprocess.run(["sleep", "600"], check=True)
    finally:
        note("slow", "cleaned up")


@app.task(timeout=0.5)
def stubborn() -> None:
    hang()


@app.task(timeout=0.5)
async def stubborn_async() -> None:
    hang()


@app.task
def fork() -> list[int | None]:
    context = multiprocessing.get_context("fork")
    with context.Pool(2) as pool:
        total = sum(pool.map(abs, [-1, -2]))
    child = context.Process(target=time.sleep, args=(600,))
    child.start()
    child.terminate()
    child.join()
    return [total, child.exitcode]


@app.task
def fork_and_return() -> str:
    if pid := os.fork():
        os.waitpid(pid, 0)
        return "parent"
    return "child"


@app.task(timeout=0.1)
def sleep_in_call() -> None:
    """In a thread, nothing interrupts it."""
    began()
    time.sleep(600)


@app.task
async def outlives(pid: int) -> bool:
    return not os.path.exists(f"/proc/{pid}")  # noqa: ASYNC240


@app.task
def returns_coroutine(gate: str):
    """Like a plain decorator around an `async def` function."""
    return healthy_async(gate)
