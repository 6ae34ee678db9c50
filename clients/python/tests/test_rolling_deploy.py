"""An app of tasks, a schedule, workflows and actors is deployed under load, taken back, and deployed again."""

import contextlib
import threading
import types
from concurrent import futures

from changing_app import declare
from conftest import wait_until
from quorate_client import Quorate
from quorate_client.durable.values import time_of
from quorate_client.testing.node import node_in_memory

ACCOUNTS = 3
ORDERS_PER_PHASE = 2 * ACCOUNTS
PAUSE_SECONDS = 0.05


class Shop:
    """Sends orders all the time, with the code of one release or the other."""

    def __init__(self, release):
        self.release = release
        self.orders = {}
        """For each number, true if the new release has sent it."""
        self.runs = {}
        self.closing = threading.Event()

    def serve(self):
        while not self.closing.wait(PAUSE_SECONDS):
            self._order(self.release, len(self.orders) + 1)

    def _order(self, code, number):
        code.charge.delay(number)
        self.runs[number] = code.fulfil.start(number)
        # So some runs are open at each change of the workers.
        if number > ORDERS_PER_PHASE:
            self.runs[number - ORDERS_PER_PHASE].signal("paid")
        account = code.Account.ref(str(number % ACCOUNTS))
        if code.is_new:
            code.refund.delay(number)
            account.send(code.Account.credit, number)
            account.send(code.Account.book, number, gift=True)
        else:
            account.send(code.Account.book, number)
        self.orders[number] = code.is_new

    def pay_the_rest(self):
        for run in list(self.runs.values())[-ORDERS_PER_PHASE:]:
            run.signal("paid")


def test_a_deploy_a_rollback_and_a_second_deploy_lose_nothing_and_repeat_nothing(start_worker, tmp_path, monkeypatch):
    def notes(name):
        return (tmp_path / name).read_text().splitlines() if (tmp_path / name).exists() else []

    with node_in_memory() as url, contextlib.ExitStack() as stack:
        apps = Quorate(url), Quorate(url)
        for app in apps:
            stack.callback(app.sync.close)
        old, new = declare(apps[0], 1), declare(apps[1], 2)
        shop = Shop(old)

        def start(release):
            monkeypatch.setenv("RELEASE", str(release))
            return start_worker(of=types.SimpleNamespace(urls=[url]), module="changing_app")

        def under_load(condition, why):
            # The shop ends early only with an exception.
            wait_until(lambda: serving.result() if serving.done() else condition(), why, timeout=60)

        def work_off():
            """Waits until the workers have handled an order of each account from now on."""
            first = len(shop.orders) + 2
            awaited = {
                one for number in range(first, first + ACCOUNTS) for one in (f"charge {-number}", f"pack {number}")
            }
            under_load(lambda: awaited <= set(notes("done")), "the workers catch up")

        def send_new_messages_to(worker):
            """The web servers get the new code before the workers do."""
            shop.release = new
            under_load(lambda: "waits for a worker" in worker.text(), "the old worker has met a new message")

        def replace(worker, release):
            successor = start(release)
            count = len(shop.orders) + ORDERS_PER_PHASE
            under_load(lambda: len(shop.orders) >= count, "both releases have run together")
            assert worker.stop() == 0
            work_off()
            return successor

        worker = start(1)
        serving = stack.enter_context(futures.ThreadPoolExecutor(1)).submit(shop.serve)
        stack.callback(shop.closing.set)
        work_off()
        send_new_messages_to(worker)
        worker = replace(worker, 2)

        # A new message would hold up its actor for as long as the rollback lasts.
        shop.release = old
        work_off()
        worker = replace(worker, 1)

        send_new_messages_to(worker)
        worker = replace(worker, 2)
        shop.closing.set()
        serving.result()
        shop.pay_the_rest()

        versions = {number: run.get(timeout=60) for number, run in shop.runs.items()}
        expected = [f"{action} {number}" for number in shop.orders for action in ("charge", "pack", "ship")]
        expected += [f"charge {-number}" for number in shop.orders]
        expected += [f"refund {number}" for number, is_new in shop.orders.items() if is_new]
        expected += [f"insure {number}" for number, version in versions.items() if version == 2]
        wait_until(lambda: set(notes("done")) >= set(expected), "all work is done", 60)
        schedule = apps[1].sync.schedules.pause("tick")
        first, last = (int(time_of(schedule[name]).timestamp()) for name in ("created_at", "updated_at"))
        wait_until(lambda: len(notes("ticks")) >= last - first, "the schedule has run in each second")
        assert worker.stop() == 0

        assert set(versions.values()) == {1, 2}
        assert sorted(notes("done")) == sorted(expected)
        assert len(set(notes("ticks"))) == len(notes("ticks")) == last - first
        for key in range(ACCOUNTS):
            books = new.Account.ref(str(key)).state()
            orders = [(number, is_new) for number, is_new in shop.orders.items() if number % ACCOUNTS == key]
            assert [(line.number, line.gift) for line in reversed(books.lines)] == orders
            assert books.credits == [number for number, is_new in orders if is_new]
