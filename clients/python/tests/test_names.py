"""A name means one function, in a program and in the cluster."""

import functools
import importlib
import itertools
import json
import subprocess
import sys
import types

import pytest

from conftest import BINARY, one_node
from quorate_client import Actor, NotFoundError, Quorate
from quorate_client.errors import DeclarationError
from quorate_client.testing.node import node_in_memory
from quorate_client.worker import Worker


class Mail:
    async def send(self, ctx=None):
        pass


class Sms:
    async def send(self, ctx=None):
        pass


def closure(value):
    async def send(ctx=None):
        return value

    return send


def with_default(value):
    async def send(ctx=None, value=value):
        pass

    return send


PAIRS = {
    "methods of two classes": lambda: (Mail().send, Sms().send),
    "methods of two objects": lambda: (Mail().send, Mail().send),
    "closures": lambda: (closure(1), closure(2)),
    "closures with equal lists": lambda: (closure([]), closure([])),
    "default values": lambda: (with_default(1), with_default(2)),
    "partials": lambda: (functools.partial(Mail.send, 1), functools.partial(Mail.send, 2)),
}


@pytest.mark.parametrize("pair", PAIRS)
@pytest.mark.parametrize("decorator", ["task", "workflow", "every", "consumer"])
def test_a_second_function_with_a_name_is_refused(decorator, pair):
    app = Quorate("http://127.0.0.1:1")
    declare = {"task": app.task, "workflow": app.workflow, "every": app.every("1h"), "consumer": app.consumer("send")}
    first, second = PAIRS[pair]()
    declare[decorator](first)
    declare[decorator](first)
    before = app.functions | app.kinds
    with pytest.raises(ValueError, match=r"`send`; .*name="):
        declare[decorator](second)
    assert app.functions | app.kinds == before


def test_a_statement_may_run_again_with_the_same_values_and_options():
    app, mail = Quorate("http://127.0.0.1:1"), Mail()
    for _ in range(2):
        app.task(closure(mail))
        app.task(name="bound")(mail.send)
    with pytest.raises(ValueError, match="name="):
        app.task(queue="other")(closure(mail))


def test_kinds_share_neither_a_name_nor_a_lane():
    app = Quorate("http://127.0.0.1:1")
    app.actor(lanes=2)(type("Cart", (Actor,), {}))
    for declare, other in [
        (app.actor, type("Cart", (Actor,), {})),
        (app.workflow(name="Cart"), closure(1)),
        (app.workflow(name="Cart.1"), closure(1)),
    ]:
        with pytest.raises(ValueError, match="name="):
            declare(other)
    assert list(app.kinds) == ["Cart.0", "Cart.1"]


def test_two_tasks_cannot_share_a_schedule():
    app = Quorate("http://127.0.0.1:1")
    app.every("1h", name="nightly")(app.task(name="first")(closure(1)))
    with pytest.raises(ValueError, match="both `first` and `second` have the schedule `nightly`"):
        app.every("2h", name="nightly")(app.task(name="second")(closure(2)))


def test_a_module_may_be_reloaded_but_cannot_repeat_a_name(tmp_path, monkeypatch):
    app = Quorate("http://127.0.0.1:1")
    monkeypatch.setitem(sys.modules, "the_app", types.SimpleNamespace(app=app))
    monkeypatch.syspath_prepend(tmp_path)
    source = "from the_app import app\n@app.task\ndef price(): return {}\n"
    (tmp_path / "reloaded.py").write_text(source.format(1))
    module = importlib.import_module("reloaded")
    (tmp_path / "reloaded.py").write_text(source.format(22))
    importlib.reload(module)
    assert app.functions["price"]() == 22
    (tmp_path / "reloaded.py").write_text(source.format(3) + source.format(4))
    with pytest.raises(ValueError, match=r"`reloaded\.price` are the task `price`"):
        importlib.reload(module)


class Deploys:
    """Registers programs at one node, as their workers do when they start."""

    def __init__(self, url, monkeypatch, admin_token=None):
        self.app = Quorate(url, token=admin_token)
        self._url = url
        self._token = admin_token
        self._numbers = itertools.count()
        self._monkeypatch = monkeypatch

    def limit_to(self, *scopes):
        """Gives the later workers a token with these scopes."""
        name = f"worker-{next(self._numbers)}"
        command = [BINARY, "tokens", "create", name, "--role=write", "--json", *(f"--only={one}" for one in scopes)]
        options = [f"--url={self._url}", f"--token={self.app.token}"]
        self._token = json.loads(subprocess.run([*command, *options], check=True, capture_output=True).stdout)["token"]

    async def start(self, *, queues=(), **modules):
        """Each module is a list of lines. `job(name)` makes a function of that module."""
        app, shared = Quorate(self._url, token=self._token), {}
        with self._monkeypatch.context() as patch:
            for name, lines in modules.items():
                module = types.ModuleType(name)
                patch.setitem(sys.modules, name, module)
                vars(module).update(app=app, Actor=Actor, shared=shared)
                job = "def job(name):\n async def run(ctx=None): pass\n run.__name__ = name\n return run"
                exec("\n".join([job, *lines]), vars(module))
            try:
                await Worker(app, queues=queues).register()
            finally:
                await app.close()

    async def schedules(self):
        return {one["name"]: one["task"]["queue"] for one in (await self.app.schedules.list())["data"]}


@pytest.fixture
async def deploys(monkeypatch):
    with node_in_memory() as url:
        deploys = Deploys(url, monkeypatch)
        yield deploys
        await deploys.app.close()


@pytest.fixture
async def guarded(monkeypatch, tmp_path):
    """Like `deploys`, at a node with tokens."""
    token = "0123456789abcdef" * 4
    (tmp_path / "token").write_text(token)
    with one_node(tmp_path, f"http.tokens=admin:admin:{tmp_path}/token") as node:
        deploys = Deploys(node.urls[0], monkeypatch, token)
        yield deploys
        await deploys.app.close()


QUEUES = ["default", "money", "books", "eu", "us", "blog", "night"]
SCOPES = {"no scopes": [], "all queues": ["queues:*"], "named queues": [f"queues:{queue}" for queue in QUEUES]}


@pytest.fixture(params=SCOPES)
def scoped(request, guarded):
    """Schedules follow the code, whether or not the token covers the declarations."""
    guarded.limit_to(*SCOPES[request.param])
    return guarded


def every(function, queue="default", name=None):
    return f"app.every('1h', name={name!r})(app.task(queue={queue!r})(job({function!r})))"


async def test_a_deploy_deletes_the_schedules_that_have_left_the_code(scoped):
    other = "app.task(job('other'))"
    for lines, expected in [
        ([other, every("bill", name="old")], {"old": "default"}),
        ([other, every("bill", name="new")], {"new": "default"}),
        ([other, every("charge")], {"charge": "default"}),
        ([other, every("charge", "money")], {"charge": "money"}),
        ([other, "app.every('1h')(app.workflow(job('books')))"], {"books": "books"}),
        (["app.workflow(job('books'))"], {}),
        ([other, every("report", "night")], {"report": "night"}),
        ([other], {}),
        ([every("bill", "money")], {"bill": "money"}),
        ([every("renamed", "money")], {"renamed": "money"}),
    ]:
        await scoped.start(shop=lines)
        assert await scoped.schedules() == expected


async def test_a_worker_keeps_the_schedules_that_it_cannot_judge(scoped):
    await scoped.start(tasks=[every("first")])
    for _ in range(2):
        await scoped.start(tasks=[every("second")])
    for region in ("eu", "us", "us"):
        await scoped.start(regions=[every("sync", region, name=region)], queues=[region])
    report = ["shared['report'] = app.task(job('report'))"]
    await scoped.start(reports=report, times=["app.every('1h')(shared['report'])"])
    await scoped.start(reports=report)
    assert set(await scoped.schedules()) == {"first", "second", "eu", "us", "report"}
    await scoped.start(reports=report, times=[])
    assert "report" not in await scoped.schedules()


async def test_a_program_cannot_replace_the_schedule_of_another(scoped):
    await scoped.start(shop=[every("cleanup")])
    for lines in [every("cleanup", "blog"), "app.task(job('post'))"], [every("sweep", name="cleanup")]:
        with pytest.raises(DeclarationError, match="`cleanup` belongs to another program"):
            await scoped.start(blog=lines)
    assert await scoped.schedules() == {"cleanup": "default"}
    await scoped.start(moved=[every("cleanup")])
    await scoped.start(moved=[every("cleanup", "night")])
    assert await scoped.schedules() == {"cleanup": "night"}


async def test_a_worker_without_the_declarations_keeps_the_schedule_of_an_operator(guarded):
    task = {"queue": "money", "payload": {"task": "bill"}}
    await guarded.app.schedules.put("extra", {"every": "1h", "task": task})
    guarded.limit_to("queues:mon*")
    for name in ("old", "new"):
        await guarded.start(shop=[every("bill", "money", name)])
    assert set(await guarded.schedules()) == {"extra", "new"}


async def test_a_worker_with_only_the_scope_of_its_queue_sets_the_declared_rate(guarded):
    guarded.limit_to("queues:mail")
    await guarded.start(shop=["app.task(queue='mail', rate='5/s')(job('send'))"])
    assert (await guarded.app.queues.get("mail"))["rate_per_second"] == 5


async def test_a_former_queue_outside_the_scopes_does_not_keep_a_renamed_schedule(guarded):
    await guarded.start(shop=["app.task(queue='mail', rate='5/s')(job('send'))", every("bill", "money", "old")])
    guarded.limit_to("queues:money", "documents:quorate.declarations")
    await guarded.start(shop=["app.task(queue='money')(job('send'))", every("bill", "money", "new")])
    assert await guarded.schedules() == {"new": "money"}


async def test_a_stored_schedule_that_skips_missed_times_gets_the_default(deploys):
    task = {"queue": "default", "payload": {"task": "bill", "args": []}}
    await deploys.app.schedules.put("bill", {"every": "1h", "missed": "skip", "task": task})
    await deploys.start(shop=[every("bill")])
    assert (await deploys.app.schedules.get("bill"))["missed"] == "once"


def wallet(lanes):
    return [f"app.actor(lanes={lanes})(type('Wallet', (Actor,), {{}}))"]


async def fill_wallets(app, lanes):
    class Wallet(Actor[int]):
        def add(self):
            pass

    app.actor(lanes=lanes)(Wallet)
    for key in "abcdefgh":
        await Wallet.ref(key).send(Wallet.add)
    app.kinds.clear()


@pytest.mark.parametrize("is_stored", [True, False])
@pytest.mark.parametrize("lanes", [1, 2])
async def test_the_number_of_lanes_changes_only_without_runs(deploys, lanes, is_stored):
    await deploys.start(shop=wallet(3))
    await deploys.start(shop=wallet(lanes))
    await fill_wallets(deploys.app, lanes)
    if not is_stored:
        await deploys.app.documents.delete("quorate.declarations", "Wallet@lanes")
    for other in {1, 2, 4} - {lanes}:
        with pytest.raises(DeclarationError, match=f"`Wallet` cannot have lanes={other}"):
            await deploys.start(shop=wallet(other))
    await deploys.start(shop=wallet(lanes))
    # A sender with the refused code must not prevent the way back.
    await fill_wallets(deploys.app, 4)
    await deploys.start(shop=wallet(lanes))


async def test_a_workflow_with_runs_keeps_its_lanes(deploys):
    await deploys.app.workflow(name="ship")(closure(1)).start()
    with pytest.raises(DeclarationError, match="is in `ship`"):
        await deploys.start(shop=["app.workflow(lanes=2)(job('ship'))"])
    with pytest.raises(NotFoundError):
        await deploys.app.documents.get("quorate.declarations", "ship@lanes")
