"""A declaration holds on every path, and through a deploy."""

import json
import os
import subprocess
import sys
from datetime import datetime, timezone

import pytest

from conftest import BINARY, HERE, STARTS, wait_until
from quorate_client import InvalidRequestError, NotFoundError, Quorate
from quorate_client.tasks import cron
from quorate_client.tasks.options import new_task
from quorate_client.transport.http import encode, run_blocking

LATER = datetime(2999, 1, 1, tzinfo=timezone.utc)


@pytest.fixture
def deploy(lab, start_worker, monkeypatch):
    """Starts a worker whose task has the name of the lab's queue, and these options."""

    def start(**declared):
        monkeypatch.setenv("DECLARED", json.dumps({"name": lab.queue, **declared}))
        return start_worker(module="deployed")

    return start


@pytest.mark.parametrize(
    "options",
    [
        {"queue": "mail/out"},
        {"queue": None},
        {"priority": 10},
        {"priority": True},
        {"retries": -1},
        {"retries": 2.5},
        {"backoff_min": 0},
        {"backoff_min": "1m", "backoff_max": "1s"},
        {"countdown": "400d"},
        {"countdown": 5, "eta": LATER},
        {"countdown": 60, "expires": 30},
        {"eta": LATER, "expires": "1h"},
    ],
)
def test_the_decorator_refuses_what_the_cluster_refuses(app, options):
    with pytest.raises(ValueError, match=f"the task `payout`: .*`{list(options)[-1]}`"):
        app.task(name="payout", **options)(lambda: None)
    content = encode(new_task("payout", (), {}, options))
    with pytest.raises(InvalidRequestError):
        run_blocking(app.sync.caller.request("POST", "/v1/tasks", content=content))
    assert not app.functions


def test_the_decorators_refuse_wrong_rates_and_schedules():
    app = Quorate("http://127.0.0.1:1")

    def report():
        pass

    for declare, word in [
        (app.task(name="report", rate="0.001/h"), "rate"),
        (app.task(name="report", rate="often"), "rate"),
        (app.task(name="report", retry_for=("OSError",)), "retry_for"),
        (app.every("100ms", name="report"), "interval"),
        (app.every("1h", name="report", missed="some"), "missed"),
        (app.every("1h", name="report", expires=LATER), "duration"),
        (app.every("0 25 * * *", name="report"), "hour"),
        (app.every("0 3 * * *", name="report", timezone="Europe/Atlantis"), "time zone"),
    ]:
        with pytest.raises((TypeError, ValueError), match=f"the task `report`: .*{word}"):
            declare(report)
    assert (app.rates, app.declared_schedules) == ({}, {})
    assert app.task(name="other", retry_for=OSError)(lambda: None).retry_for == (OSError,)


def test_a_schedule_passes_the_options_of_a_declaration_to_its_task():
    every = Quorate("http://127.0.0.1:1").every("1h", name="report", timeout=5, retry_for=(OSError,), isolated=True)
    task = every(lambda: None)
    assert (task.timeout, task.retry_for, task.isolated) == (5, (OSError,), True)


def test_the_client_and_the_cluster_agree_about_cron_expressions(app):
    valid = ["0 22-2 * * fri-mon", "*/5 * * * * *", "0 0 L * ?", "0 0 15W * *", "0 9 * * MON#1", "0 0 * * FRIL"]
    valid += ["@Daily", "0 0 29 2 *", "0 0 30 2 MON", "0 0 0 1 1 * 2999", "0 0 1 NOV-FEB/2 +SAT", "05 0 * * 7"]
    invalid = ["60 * * * *", "0 0 0 * *", "0 0 * 13 *", "0 0 * * 8", "0 0 * * MONDAY", "*/0 * * * *", "5/10 * * * *"]
    invalid += ["@often", "0 0 30 2 *", "0 0 31 apr,jun *", "* * * * * * * *"]
    for expression in valid:
        cron.check_expression(expression)
        app.sync.schedules.put("agree", {"cron": expression, "task": {"queue": "nobody", "payload": 1}})
    app.sync.schedules.delete("agree")
    for expression in invalid:
        with pytest.raises(ValueError, match=r"no cron expression|never comes"):
            cron.check_expression(expression)
        with pytest.raises(InvalidRequestError):
            app.sync.schedules.put("agree", {"cron": expression, "task": {"queue": "nobody", "payload": 1}})


def test_a_schedule_that_only_the_cluster_refuses_does_not_stop_the_worker(lab, deploy):
    worker = deploy(queue=lab.queue, every="0 0 0 1 1 * 2001")
    assert f"the schedule `{lab.queue}` is not registered" in worker.text()
    lab.app.send_task(lab.queue, queue=lab.queue).wait(timeout=30)


def test_send_task_has_the_options_of_the_declaration(lab):
    lab.app.task(name="payout", queue=lab.queue, retries=0, priority=7, countdown="1h")(lambda: None)
    declared, changed = lab.app.send_task("payout"), lab.app.send_task("payout", priority=2, eta=LATER)
    for result, priority in ((declared, 7), (changed, 2)):
        task = lab.info(result)
        assert (task["queue"], task["attempts_max"], task["priority"]) == (lab.queue, 1, priority)
    assert lab.info(changed)["next_attempt_at"].startswith("2999")


@pytest.mark.parametrize("attempts_of_queue", [None, 20])
def test_declared_retries_hold_for_a_sender_without_the_declaration(lab, deploy, attempts_of_queue):
    lab.app.sync.queues.configure(lab.queue, retry={"attempts_max": attempts_of_queue})
    # The first attempt at this one is lost with its worker.
    lost = lab.app.send_task(lab.queue, [True], queue=lab.queue)
    lease = encode({"lease": "1ms", "wait": "20s"})
    run_blocking(lab.app.sync.caller.request("POST", f"/v1/queues/{lab.queue}/lease", content=lease))
    deploy(queue=lab.queue, retries=0)
    assert "has retries=0" in lab.error(lost)
    assert "OSError" in lab.error(lab.app.send_task(lab.queue, [True], queue=lab.queue))
    assert len(lab.notes("geocode")) == 1

    declared = lab.app.task(name=lab.queue, queue=lab.queue, retries=0, backoff_max="1ms")(lambda fails: None)
    lab.error(declared.with_options(retries=9).delay(True))
    assert len(lab.notes("geocode")) == 11, "a call may choose more"


def test_a_deploy_that_removes_a_rate_and_its_queue_strands_no_task(lab, deploy):
    old = deploy(rate="6/h")
    assert old.stop() == 0
    waiting = [lab.app.send_task(lab.queue, queue=lab.queue) for _ in range(3)]
    new = deploy(queue=f"{lab.queue}-new")
    lab.assert_first_attempts_succeed(waiting)
    assert lab.app.sync.queues.get(lab.queue)["rate_per_second"] is None
    assert f"the former queue `{lab.queue}`" in new.text()


def test_a_deploy_keeps_a_rate_that_an_operator_has_set(lab, deploy):
    assert deploy(queue=lab.queue, rate="6/h").stop() == 0
    lab.app.sync.queues.configure(lab.queue, rate_per_second=7)
    deploy(queue=lab.queue)
    assert lab.app.sync.queues.get(lab.queue)["rate_per_second"] == 7


@pytest.mark.parametrize("chosen", [7, None])
def test_the_rate_of_an_operator_outlasts_a_restart_until_the_code_declares_another(lab, deploy, chosen):
    queues = lab.app.sync.queues
    assert deploy(queue=lab.queue, rate="2/s").stop() == 0
    queues.configure(lab.queue, rate_per_second=chosen)
    assert "which an operator has set" in deploy(queue=lab.queue, rate="2/s").text()
    assert queues.get(lab.queue)["rate_per_second"] == chosen
    assert "now has the rate 3/s" in deploy(queue=lab.queue, rate="3/s").text()
    assert queues.get(lab.queue)["rate_per_second"] == 3


def test_a_rate_that_returns_to_the_code_is_set_again(lab, deploy):
    for declared, rate in [({"rate": "2/s"}, 2), ({}, None), ({"rate": "2/s"}, 2)]:
        assert deploy(queue=lab.queue, **declared).stop() == 0
        assert lab.app.sync.queues.get(lab.queue)["rate_per_second"] == rate


def test_a_former_queue_is_left_to_a_worker_that_declares_it(lab, deploy):
    deploy(queue=lab.queue, rate="3/s")
    other = deploy(queue=f"{lab.queue}-new", rate="3/s")
    lab.assert_first_attempts_succeed([lab.app.send_task(lab.queue, queue=lab.queue) for _ in range(8)])
    assert "former queue" not in other.text()


def test_a_removed_schedule_is_named_by_status_and_deleted_by_the_next_version(lab, deploy, cluster):
    def warnings():
        shown = subprocess.run([BINARY, "status", "--json", f"--url={cluster.urls[0]}"], capture_output=True)
        return " ".join(one for one in json.loads(shown.stdout)["warnings"] if f"`{lab.queue}`" in one)

    old = deploy(queue=lab.queue, every="1s")
    wait_until(lambda: lab.notes("geocode"), "the schedule runs")
    assert warnings() == ""
    assert old.stop() == 0
    wait_until(lambda: "no worker asks for its tasks" in warnings(), "status names the schedule", pause=0.5)
    without_task = lab.worker()
    wait_until(lambda: "do not know its task" in warnings(), "status names the unknown task", pause=0.5)
    assert without_task.stop() == 0
    assert f"the schedule `{lab.queue}` is deleted" in deploy(queue=lab.queue).text()
    with pytest.raises(NotFoundError):
        lab.app.sync.schedules.get(lab.queue)


def test_a_worker_exits_with_2_and_leaves_the_schedule_of_another_program(lab, cluster):
    theirs = lab.app.sync.schedules.put(lab.queue, {"every": "300d", "task": {"queue": "theirs", "payload": 1}})
    declared = json.dumps({"name": lab.queue, "queue": lab.queue, "every": "1h"})
    environment = os.environ | {"QUORATE_URL": cluster.urls[0], "DECLARED": declared}
    command = [sys.executable, *STARTS["forked"], "deployed:app"]
    ended = subprocess.run(command, cwd=HERE, env=environment, capture_output=True, text=True, timeout=60)
    assert (ended.returncode, "belongs to another program" in ended.stderr) == (2, True)
    assert lab.app.sync.schedules.get(lab.queue) == theirs
    lab.app.sync.schedules.delete(lab.queue)
