"""How calls of tasks become requests."""

import functools
import json
from datetime import datetime, timedelta, timezone
from uuid import UUID

import pytest

from quorate_client import Quorate
from quorate_client.tasks.task import arguments


@pytest.fixture
def app():
    return Quorate("http://127.0.0.1:1")


def sent(signature):
    return json.loads(signature.encode())


def test_a_call_names_its_function_and_arguments(app):
    @app.task(queue="mail", retries=5)
    def send(to, *, copy=False):
        return to

    assert sent(send.s("ada", copy=True)) == {
        "queue": "mail",
        "payload": {"task": "send", "args": ["ada"], "kwargs": {"copy": True}},
        "retry": {"attempts_max": 6},
    }
    assert send("ada") == "ada"


def test_options_become_fields_of_the_task(app):
    @app.task
    def work():
        pass

    eta = datetime(2026, 1, 1, tzinfo=timezone.utc)
    later = work.with_options(countdown=60, expires="1h", priority=9, unique_key="u", backoff_min=1, backoff_max="5m")
    assert sent(later.s()) == {
        "queue": "default",
        "payload": {"task": "work", "args": []},
        "delay": "60000ms",
        "deadline": "3600000ms",
        "priority": 9,
        "unique_key": "u",
        "retry": {"backoff_min": "1000ms", "backoff_max": "300000ms"},
    }
    assert sent(work.with_options(eta=eta, expires=eta + timedelta(1)).s())["deadline"] == "2026-01-02T00:00:00Z"
    assert "delay" not in sent(work.s()), "the options of one call do not change the task"


@pytest.mark.parametrize(
    ("positional", "args", "kwargs", "expected"),
    [
        (("a", 1), None, None, (["a", 1], {})),
        (("a",), None, {"b": 2}, (["a"], {"b": 2})),
        ((("a", 1),), None, None, (["a", 1], {})),
        ((("a",), {"b": 2}), None, None, (["a"], {"b": 2})),
        ((), ["a"], {"b": 2}, (["a"], {"b": 2})),
        ((), [["a"]], None, ([["a"]], {})),
        (([1], [2]), None, None, ([[1], [2]], {})),
        ((), None, None, ([], {})),
    ],
)
def test_apply_async_takes_arguments_one_by_one_and_as_celery_does(positional, args, kwargs, expected):
    given, named = arguments(positional, args, kwargs)
    assert (list(given), named) == expected


def test_apply_async_refuses_what_has_two_meanings():
    with pytest.raises(TypeError, match=r"args=\[\[…\]\]"):
        arguments(([1, 2],), None, None)
    with pytest.raises(TypeError, match="not both"):
        arguments((1,), [2], None)


def test_wrong_arguments_are_refused_before_anything_is_sent(app):
    @app.task
    def add(x: int, y: int) -> int:
        return x + y

    with pytest.raises(TypeError, match="missing a required argument: 'y'"):
        add.delay(1)
    with pytest.raises(TypeError, match="the arguments of `add` must be JSON"):
        add.delay(1, {2, 3})
    with pytest.raises(TypeError, match="the arguments of `add` must be JSON"):
        add.delay(1, float("nan"))
    with pytest.raises(TypeError, match="`routing_key` is no option of a task"):
        add.apply_async(1, 2, routing_key="x")


def test_a_rate_belongs_to_a_queue(app):
    @app.task(rate="10/m")
    def slow():
        pass

    @app.task(queue="mail", rate="20/s")
    def send():
        pass

    assert slow.queue == "slow", "other tasks of the default queue are not limited"
    assert app.rates == {"slow": pytest.approx(1 / 6), "mail": 20}
    with pytest.raises(ValueError, match="two different rates"):
        app.task(queue="mail", rate="5/s")(lambda: None)


def test_two_modules_cannot_declare_the_same_name(app):
    def work():
        pass

    app.task(work)
    app.task(work)
    other = type(work)(work.__code__, {"__name__": "elsewhere"}, "work")
    with pytest.raises(ValueError, match="name="):
        app.task(other)
    assert app.task(name="work2")(other).name == "work2"


@pytest.mark.parametrize("cron", ["*/10 * * * * *", "@daily"])
def test_a_schedule_of_a_declared_task_has_its_own_options(app, cron):
    @app.every(cron, queue="reports", retries=0)
    @app.task
    def report():
        pass

    task = {"queue": "reports", "payload": {"task": "report", "args": []}, "retry": {"attempts_max": 1}}
    assert app.declared_schedules["report"].body == {"cron": cron, "missed": "once", "task": task}
    assert "reports" in app.declared_queues()
    assert report.queue == "default"


def test_a_schedule_is_a_cron_expression_or_a_duration(app):
    @app.every("0 3 * * *", timezone="Europe/Berlin", missed="skip", queue="night")
    async def report():
        pass

    @app.every(timedelta(minutes=15))
    @app.task(queue="often")
    def clean():
        pass

    app.every("1h 30m", name="longer")(clean)
    bodies = {name: schedule.body for name, schedule in app.declared_schedules.items()}
    often = {"queue": "often", "payload": {"task": "clean", "args": []}}
    assert bodies == {
        "report": {
            "cron": "0 3 * * *",
            "timezone": "Europe/Berlin",
            "missed": "skip",
            "task": {"queue": "night", "payload": {"task": "report", "args": []}},
        },
        "clean": {"every": "900000ms", "missed": "once", "task": often},
        "longer": {"every": "5400000ms", "missed": "once", "task": often},
    }
    with pytest.raises(TypeError, match="time zone"):
        app.every("15m", timezone="UTC")(clean)
    with pytest.raises(ValueError, match="duration"):
        app.every("0 3 * *")(clean)
    with pytest.raises(TypeError, match="countdown"):
        app.every("15m")(clean.with_options(countdown=5))


def test_each_schedule_of_a_function_has_its_own_name(app):
    @app.every("0 8 * * 1-5")
    @app.every("0 11 * * 6,0")
    def digest():
        pass

    app.every("0 8 * * 1-5")(digest)
    crons = {name: schedule.body["cron"] for name, schedule in app.declared_schedules.items()}
    assert crons == {"digest": "0 11 * * 6,0", "digest.2": "0 8 * * 1-5"}


def test_a_long_name_gives_a_valid_schedule_and_queue(app):
    task = app.every("1h")(app.task(name="größe" * 20, rate="1/s")(lambda: None))
    for name in (task.queue, *app.declared_schedules):
        assert name.isascii()
        assert len(name) == 64


def test_a_duration_that_has_passed_counts_as_zero(app):
    late = app.task(lambda: None).with_options(countdown=-0.2, expires=timedelta(seconds=-1))
    assert (sent(late.s())["delay"], sent(late.s())["deadline"]) == ("0ms", "0ms")


def test_a_decorator_may_supply_and_take_arguments(app):
    def with_session(function):
        @functools.wraps(function)
        def wrapper(*args, dry_run=False, **kwargs):
            return function("session", *args, **kwargs)

        return wrapper

    @app.task
    @with_session
    def ship(session, order: UUID):
        pass

    payload = sent(ship.s(UUID(int=1), dry_run=True))["payload"]
    assert payload == {"task": "ship", "args": [str(UUID(int=1))], "kwargs": {"dry_run": True}}
    assert ship.parameters.load(payload["args"], {}) == ([UUID(int=1)], {})


def test_a_decorator_without_wraps_cannot_hide_one_task_behind_another(app):
    def logged(function):
        return lambda: function()

    def first():
        pass

    def second():
        pass

    app.task(logged(first))
    with pytest.raises(ValueError, match=r"functools\.wraps"):
        app.task(logged(second))


def test_partial_functions_and_callable_objects_are_tasks(app):
    def send(sender, order: UUID):
        pass

    class Mailer:
        async def __call__(self, order: UUID):
            pass

    for task, name in ((app.task(functools.partial(send, "shop")), "send"), (app.task(Mailer()), "Mailer")):
        assert sent(task.s(UUID(int=1)))["payload"] == {"task": name, "args": [str(UUID(int=1))]}
    assert app.functions["Mailer"].is_async
