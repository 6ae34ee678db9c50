"""Celery's forms of a call mean what they mean in Celery itself, or say that they do not."""

import asyncio
import contextlib
import inspect
import json
from unittest import mock

import celery
import pytest

from quorate_client import NotFoundError, Quorate
from quorate_client.tasks.celery import REPLACEMENTS
from quorate_client.tasks.options import TaskOptions


def typed(user: int = 0, erase: bool = True):
    return [user, erase]


def untyped(user=0, erase=True):
    return [user, erase]


def three(a, b, c):
    return [a, b, c]


def containers(rows: list[int], options: dict | None):
    return [rows, options]


def anything(*args, **kwargs):
    return [*args, *kwargs]


def outcome(lab, function, form):
    """The result of the function for the arguments that the cluster has got."""
    payload = lab.info(lab.app.task(queue=lab.queue)(function).apply_async(*form))["payload"]
    return function(*payload["args"], **payload.get("kwargs", {}))


@pytest.mark.parametrize(
    ("function", "form"),
    [
        (typed, ([7], {"erase": False})),
        (typed, ([], {"user": 7})),
        (typed, ([7], {})),
        (typed, ([7], None)),
        (typed, ((7,), None)),
        (typed, (None, {"user": 7})),
        (untyped, ([7], {"erase": False})),
        (three, ([1, 2, 3], {})),
        (containers, ([[1]], {"options": {}})),
    ],
)
def test_a_list_and_a_dict_that_fit_the_parameters_arrive_as_in_celery(lab, function, form):
    theirs = celery.Celery(set_as_current=False, broker="memory://", task_always_eager=True).task(function)
    assert outcome(lab, function, form) == theirs.apply_async(*form).get()


@pytest.mark.parametrize(
    ("function", "form"),
    [(containers, ([1], {"options": 2})), (containers, ([1, 2], None)), (untyped, ([7], {"color": "red"}))],
)
def test_other_lists_and_dicts_stay_two_arguments(lab, function, form):
    assert outcome(lab, function, form) == list(form)


@pytest.mark.parametrize(
    ("function", "form"), [(untyped, ([1, 2], {})), (anything, ([7], {"erase": False})), (typed, ([7], {"erse": 0}))]
)
def test_an_ambiguous_call_is_refused(lab, function, form):
    with pytest.raises(TypeError, match="ambiguous"):
        outcome(lab, function, form)


def test_each_option_of_celerys_apply_async_exists_or_names_its_replacement():
    app = Quorate("http://127.0.0.1:1")
    theirs = set(inspect.signature(celery.Task.apply_async).parameters) - {"self", "args", "kwargs", "options"}
    assert theirs <= {*REPLACEMENTS, *TaskOptions.__annotations__}
    with pytest.raises(TypeError, match="use `retries`"):
        app.task(max_retries=3)(typed)
    with pytest.raises(TypeError, match="on_failure"):
        app.task(typed).apply_async(link_error=typed)


def test_a_call_without_an_event_loop_blocks_and_can_still_be_run_as_a_coroutine(lab):
    sent = lab.app.send_task("unknown", queue=lab.queue)
    assert json.loads(json.dumps(lab.app.tasks.cancel(sent.id))) == lab.info(sent)
    with contextlib.closing(asyncio.new_event_loop()) as loop:
        assert loop.run_until_complete(lab.app.tasks.get(sent.id))["status"] == "cancelled"
        assert loop.run_until_complete(asyncio.wait_for(lab.app.tasks.delete(sent.id), None)) is None
    with pytest.raises(NotFoundError):
        lab.app.tasks.cancel(sent.id)
    with mock.patch.object(lab.app.tasks, "get") as patched:
        assert isinstance(patched, mock.AsyncMock)
