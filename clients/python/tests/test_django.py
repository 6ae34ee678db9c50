"""`quorate_client.django`: `examples/django` under gunicorn, and a project with two apps."""

import contextlib
import os
import subprocess
import sys
import textwrap
from pathlib import Path

import httpx
import pytest
from harness.ports import free_ports

from conftest import descendants, wait_until
from quorate_client import Quorate
from quorate_client.tasks.ids import new_key_and_id
from quorate_client.testing.node import node_in_memory

EXAMPLE = Path(__file__).parents[3] / "examples/django"


@contextlib.contextmanager
def serving(arguments, folder, environment, log, ready):
    with log.open("w") as output:
        process = subprocess.Popen(
            [sys.executable, *arguments], cwd=folder, env=environment, stdout=output, stderr=output
        )
    try:
        wait_until(lambda: ready in log.read_text() or process.poll() is not None, f"{arguments} has started", 60)
        assert process.poll() is None, log.read_text()
        yield process
    finally:
        process.terminate()
        code = process.wait(timeout=60)
    assert code == 0
    assert "Traceback" not in log.read_text()


def open_files(pid):
    return [os.path.realpath(link) for link in Path(f"/proc/{pid}/fd").iterdir()]


def test_the_example_runs_under_gunicorn(cluster, app, tmp_path):
    database, port = str(tmp_path / "db.sqlite3"), free_ports(1)
    environment = {**os.environ, "QUORATE_URL": ",".join(cluster.urls), "DATABASE": database, "HOME": str(tmp_path)}
    subprocess.run([sys.executable, "manage.py", "migrate"], cwd=EXAMPLE, env=environment, check=True)
    gunicorn = ["-m", "gunicorn", "config.wsgi", "--preload", "--workers=2", f"--bind=127.0.0.1:{port}"]
    with (
        serving(["manage.py", "quorate_worker"], EXAMPLE, environment, tmp_path / "worker.log", "serves") as worker,
        serving(gunicorn, EXAMPLE, environment, tmp_path / "web.log", "Booting worker"),
        httpx.Client(base_url=f"http://127.0.0.1:{port}", timeout=60) as web,
    ):
        assert web.post("/orders", data={"total": "5000"}).status_code == 409
        ids = [web.post("/orders", data={"total": "19.90"}).json()["id"] for _ in range(4)]
        assert web.get("/revenue").json() == {"revenue": "79.60"}
        tasks = app.sync.tasks.list(queue="receipts")["data"]
        assert sorted(task["payload"]["args"][0] for task in tasks) == sorted(ids), "a rollback sends no task"
        for task in tasks:
            app.result(task["id"]).wait(timeout=60)
            assert (task["payload"]["task"], task.get("last_error")) == ("orders.tasks.write_receipt", None)
        assert web.get(f"/orders/{ids[0]}").json()["receipt"].startswith("Please pay 19.90 EUR by ")
        for pid in (worker.pid, *descendants(worker.pid)):
            assert database not in open_files(pid), "connections are closed after each task"
    assert app.sync.schedules.get("orders.tasks.delete_empty_orders")["cron"] == "0 3 * * *"
    app.sync.schedules.delete("orders.tasks.delete_empty_orders")


PROJECT = {
    "settings.py": """
        INSTALLED_APPS = ["mail", "quorate_client.django", "texts"]
        DATABASES = {name: {"ENGINE": "django.db.backends.sqlite3", "NAME": name} for name in ("default", "other")}
    """,
    "mail/tasks.py": """
        from quorate_client import Quorate
        app = Quorate()
        @app.task(queue="two-apps")
        def send(): return "mail"
        @app.task(queue="two-apps")
        def only_here(): return "short"
    """,
    "texts/tasks.py": """
        from quorate_client.django import app
        @app.task(queue="two-apps")
        def send(): return "text"
        @app.workflow
        async def greet(ctx): return await ctx.step(send)
    """,
    "check.py": """
        import django, pytest
        django.setup()
        from django.db import transaction
        from quorate_client import NotFoundError
        import mail.tasks, texts.tasks

        def sent():
            return len(mail.tasks.app.sync.tasks.list(queue="two-apps")["data"])

        with transaction.atomic(using="other"):
            with transaction.atomic():
                first = mail.tasks.send.delay()
                (second,) = texts.tasks.app.sync.enqueue_all([texts.tasks.send.s()])
                with pytest.raises(KeyError), transaction.atomic():
                    texts.tasks.send.delay_on_commit()
                    raise KeyError
                run = texts.tasks.greet.start()
                with pytest.raises(NotFoundError):
                    run.info()
                with pytest.raises(RuntimeError, match="when its transaction commits"):
                    first.id
            assert sent() == 0
            mail.tasks.send.with_options(on_commit=False).delay()
            assert sent() == 1
        assert sent() == 3
        assert [first.wait(timeout=60), second.wait(timeout=60)] == ["mail", "text"]
        assert (run.kind, run.wait(timeout=60)) == ("texts.tasks.greet", "text")
        assert mail.tasks.app.send_task("only_here", queue="two-apps").wait(timeout=60) == "short"
    """,
}


CONSUMER = """
    import pathlib
    from quorate_client import Quorate
    app = Quorate()
    @app.consumer(__name__)
    def note(changes): pathlib.Path(f"{__name__} got {changes[0]['id']}").touch()
"""


def write_project(folder, files, urls):
    """Returns the environment of its programs."""
    for name, text in files.items():
        (folder / name).parent.mkdir(exist_ok=True)
        (folder / name).write_text(textwrap.dedent(text))
    return {**os.environ, "QUORATE_URL": ",".join(urls), "DJANGO_SETTINGS_MODULE": "settings"}


def test_the_worker_serves_the_consumers_of_all_apps(tmp_path):
    with node_in_memory() as url:
        environment = write_project(tmp_path, PROJECT | {"mail/tasks.py": CONSUMER, "texts/tasks.py": CONSUMER}, [url])
        httpx.put(f"{url}/admin/v1/feed", json={"types": ["document"]}).raise_for_status()
        httpx.put(f"{url}/v1/documents/users/ada", json={}).raise_for_status()
        with serving(["-m", "django", "quorate_worker"], tmp_path, environment, tmp_path / "worker.log", "serves"):
            for name in ("mail", "texts"):
                wait_until((tmp_path / f"{name}.tasks got users:ada").exists, f"{name} has got the change")


def test_apps_keep_their_tasks_apart_and_send_them_after_all_transactions(cluster, tmp_path):
    environment = write_project(tmp_path, PROJECT, cluster.urls)
    with serving(["-m", "django", "quorate_worker"], tmp_path, environment, tmp_path / "worker.log", "serves"):
        subprocess.run([sys.executable, "check.py"], cwd=tmp_path, env=environment, check=True)


FAILING_CALLBACK = """
    import django, pytest
    django.setup()
    from django.db import transaction
    from mail.tasks import app, send

    later = []
    with pytest.raises(ZeroDivisionError), transaction.atomic():
        send.delay()
        transaction.on_commit(lambda: 1 / 0)
        transaction.on_commit(lambda: later.append("called"))
        with pytest.raises(KeyError), transaction.atomic():
            send.delay()
            raise KeyError
        send.delay()
        send.delay()
    assert len(app.sync.tasks.list(queue="two-apps")["data"]) == 3
    assert not later, "Django still skips the program's own callbacks"
"""


def test_committed_tasks_are_sent_although_an_earlier_callback_raises(tmp_path):
    with node_in_memory() as url:
        environment = write_project(tmp_path, PROJECT | {"check.py": FAILING_CALLBACK}, [url])
        subprocess.run([sys.executable, "check.py"], cwd=tmp_path, env=environment, check=True)


SCATTERED = {
    "settings.py": """
        import os, threading
        INSTALLED_APPS, ROOT_URLCONF, TIME_ZONE = ["quorate_client.django", "library"], "urls", "Europe/Oslo"
        TEMPLATES = [{"BACKEND": "django.template.backends.django.DjangoTemplates"}]
        if os.environ["CHILDREN"] == "spawned":
            threading.Thread(target=threading.Event().wait, daemon=True).start()
    """,
    "urls.py": "import library.views; urlpatterns = []",
    "library/tasks.py": """
        from quorate_client.django import app
        receivers = []
        app.every("0 3 1 1 *", name="exact", timezone="UTC")(lambda: None)
        app.every("300d", name="interval")(lambda: None)
    """,
    "library/views.py": """
        from .tasks import app, receivers
        receivers.append("views")
        @app.task
        def connected(): return sorted(receivers)
    """,
    "library/templatetags/tags.py": "from ..tasks import receivers; receivers.append('tags')",
}


@pytest.mark.both_children
@pytest.mark.parametrize(("options", "modules"), [([], ["tags", "views"]), (["--skip-checks"], ["views"])])
def test_each_process_has_the_whole_project(tmp_path, children, options, modules):
    log = tmp_path / "worker.log"
    with node_in_memory() as url:
        environment = write_project(tmp_path, SCATTERED, [url]) | {"CHILDREN": children}
        app = Quorate(url)
        with serving(["-m", "django", "quorate_worker", *options], tmp_path, environment, log, "serves"):
            assert app.send_task("library.views.connected", retries=0).wait(timeout=60) == modules
        app.sync.close()
    assert ("imports the app itself" in log.read_text()) == (children == "spawned")


OWN_APP = "from quorate_client import Quorate; app = Quorate(); "
VAGUE = OWN_APP + "app.every('0 3 * * *', name='books')(lambda: None)"
SAME_TASK = OWN_APP + "app.task(name='send')(lambda: None)"
SAME_SCHEDULE = OWN_APP + "app.every('1h', name='sweep')(app.task(lambda: None))"


@pytest.mark.parametrize(
    ("files", "error"),
    [
        ({"mail/tasks.py": VAGUE}, "`books` needs a time zone, because TIME_ZONE is Europe/Oslo"),
        ({"mail/__init__.py": VAGUE}, "`books` needs a time zone, because TIME_ZONE is Europe/Oslo"),
        ({"mail/tasks.py": SAME_TASK, "texts/tasks.py": SAME_TASK}, "are the task `send`"),
        ({"mail/tasks.py": SAME_SCHEDULE, "texts/tasks.py": SAME_SCHEDULE}, "two apps have the schedule `sweep`"),
    ],
)
def test_a_project_with_an_ambiguous_declaration_does_not_start(tmp_path, files, error):
    settings = 'INSTALLED_APPS = ["mail", "quorate_client.django", "texts"]; TIME_ZONE = "Europe/Oslo"'
    project = {"settings.py": settings, "texts/tasks.py": ""} | files
    environment = write_project(tmp_path, project, ["http://127.0.0.1:1"])
    command = [sys.executable, "-m", "django", "quorate_worker"]
    ended = subprocess.run(command, cwd=tmp_path, env=environment, capture_output=True, text=True, timeout=60)
    assert ended.returncode != 0
    assert error in ended.stderr


def test_djangos_own_tasks_behave_as_its_documents_say(tmp_path):
    """Django 6 needs Python 3.12. Before that, the project uses the backport."""
    project = Path(__file__).with_name("django_tasks_project")
    with node_in_memory() as url:
        environment = write_project(tmp_path, {}, [url]) | {"PYTHONPATH": os.pathsep.join([str(project), *sys.path])}
        command = [sys.executable, "-m", "django", "quorate_worker", "--concurrency=1", "--name=only"]
        with subprocess.Popen(command, cwd=tmp_path, env=environment) as worker:
            try:
                check = [sys.executable, "-m", "django", "test", "behaviour"]
                subprocess.run(check, cwd=tmp_path, env=environment, check=True)
            finally:
                worker.kill()


@pytest.mark.parametrize("length", [1, 60, 61, 62, 64])
def test_the_client_knows_the_id_that_the_cluster_gives_to_a_task(app, length):
    """With 61 characters, the input of the hash ends with its second block."""
    key, expected = new_key_and_id("q" * length)
    assert app.send_task("unknown", queue="q" * length, idempotency_key=key).id == expected
