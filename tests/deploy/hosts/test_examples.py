"""The Python examples and the mirror on a cluster from `quorate init`, each with the token that its page names."""

import re
import shlex
import shutil
import sys
import tempfile
import uuid
from pathlib import Path

import httpx
import pytest
from harness import postgres
from harness.processes import Servers, output
from harness.waiting import wait_until
from lab import BINARY, QUICK, Lab, nodes, url

ROOT = Path(__file__).parents[3]
EXAMPLES = ROOT / "examples"


@pytest.fixture(scope="module")
def lab(tmp_path_factory):
    with Lab(tmp_path_factory.mktemp("examples")) as lab:
        lab.init(*nodes(1), *QUICK, "--set=gateway.kind=sandbox")
        lab.start_node(1)
        lab.wait_ready(1)
        yield lab


@pytest.fixture
def servers(tmp_path):
    with Servers(tmp_path) as servers:
        yield servers
    for log in tmp_path.glob("*.log"):
        assert "Traceback" not in log.read_text(), log.read_text()


def variables_of(lab, page, name):
    """Runs the page's command that creates this token, and returns the environment of a program that has it."""
    [command] = re.findall(rf"quorate (tokens create {name} [^`)\n]*)", page.read_text())
    return lab.variables | {"QUORATE_TOKEN": lab.ask(*shlex.split(command))["token"]}


def serve(servers, port, *command, **options):
    """Starts a web server, and returns its client."""
    servers.start(f"web-{port}", *command, **options)
    client = httpx.Client(base_url=f"http://127.0.0.1:{port}", timeout=90)
    wait_until(f"{command[0]} serves", lambda: client.get("/nowhere").status_code == 404, ignored=(httpx.ConnectError,))
    return client


def refusals(lab, name):
    """A worker asks for the declarations of others, and works without them."""
    lines = [line for line in lab.log("n1").splitlines() if f'token="{name}"' in line and "status=403" in line]
    return [line for line in lines if "quorate.declarations" not in line]


def test_shop(lab, servers):
    folder = EXAMPLES / "python-shop"
    options = {"env": variables_of(lab, folder / "README.md", "shop"), "cwd": folder}
    servers.start("worker", "quorate-worker", "worker:app", **options)
    api = serve(servers, 8000, "uvicorn", "api:api", "--port=8000", **options)
    order = api.post("/orders", json={"sku": "mug", "quantity": 2}).json()
    wait_until("the order is paid", lambda: api.get(f"/orders/{order['id']}").json()["status"] == "paid")
    api.post("/carts/ada/items", json={"sku": "mug"}).raise_for_status()
    purchase = f"/purchases/{api.post('/carts/ada/checkout', json={}).json()['id']}"
    wait_until("the purchase has started", lambda: api.post(f"{purchase}/picked").is_success)
    wait_until("it is shipped", lambda: "shipped" in api.get(purchase).text)
    assert refusals(lab, "shop") == []


def test_checkout_page_gets_through_3d_secure(lab, servers):
    folder = EXAMPLES / "python-shop"
    lab.client(url(1)).put("/v1/inventory/shirt", json={"on_hand": 100}).raise_for_status()
    program = (
        "import checkout, fastapi, uvicorn; api = fastapi.FastAPI(); api.include_router(checkout.router); "
        "uvicorn.run(api, port=8001)"
    )
    env = variables_of(lab, folder / "README.md", "storefront")
    page = serve(servers, 8001, sys.executable, "-c", program, env=env, cwd=folder)
    purchase = {"attempt": str(uuid.uuid4()), "sku": "shirt", "quantity": 1, "email": "ada@example.com"}
    order = page.post("/checkout/orders", json=purchase | {"confirmation_token": "ctoken_3ds"}).json()
    wait_until("the bank asks", lambda: page.get(f"/checkout/orders/{order['id']}").json().get("next_action"))
    assert refusals(lab, "storefront") == []


def test_chat(lab, servers):
    folder = EXAMPLES / "python-chat"
    options = {"env": variables_of(lab, folder / "README.md", "chat"), "cwd": folder}
    servers.start("worker", "quorate-worker", "chat:app", **options)
    api = serve(servers, 8002, "uvicorn", "backend:api", "--port=8002", **options)
    answer = f"/answers/{api.post('/answers', json={'prompt': 'quorums'}).json()}"
    wait_until("it is approved", lambda: api.post(f"{answer}/approval", json={"by": "Ada"}).is_success)
    assert "approved by Ada" in api.get(answer).text
    assert refusals(lab, "chat") == []


def test_django(lab, servers):
    folder = EXAMPLES / "django"
    env = variables_of(lab, folder / "README.md", "django") | {"DATABASE": str(servers.folder / "db.sqlite3")}
    output(sys.executable, "manage.py", "migrate", env=env, cwd=folder)
    servers.start("worker", sys.executable, "manage.py", "quorate_worker", env=env, cwd=folder)
    site = serve(servers, 8003, "gunicorn", "config.wsgi", "--bind=127.0.0.1:8003", env=env, cwd=folder)
    order = site.post("/orders", data={"total": "19.90"}).json()
    wait_until("the receipt is written", lambda: site.get(f"/orders/{order['id']}").json()["receipt"])
    assert site.get("/revenue").json() == {"revenue": "19.90"}
    admin = lab.client(url(1))
    wait_until("the points are added", lambda: admin.get("/v1/tasks?queue=points&status=succeeded").json()["data"])
    assert [schedule for schedule in admin.get("/v1/schedules").json()["data"] if "delete_empty" in schedule["name"]]
    assert refusals(lab, "django") == []


def test_payouts(lab, servers):
    folder = shutil.copytree(EXAMPLES / "python-chaos", servers.folder / "payouts")
    options = {"env": variables_of(lab, folder / "README.md", "payouts"), "cwd": folder}
    servers.start("worker", "quorate-worker", "payouts:app", **options)
    output(sys.executable, "-c", "from payouts import pay; pay.delay('inv_1').get(timeout=120)", **options)
    assert refusals(lab, "payouts") == []


def test_mirror(lab):
    admin = lab.client(url(1))
    admin.put("/admin/v1/feed", json={"types": ["order", "payment", "stock", "document"]}).raise_for_status()
    admin.put("/v1/inventory/vase", json={"on_hand": 7}).raise_for_status()
    env = variables_of(lab, ROOT / "docs/operate/sql.md", "mirror")
    # The user of PostgreSQL cannot enter the folders of pytest.
    with tempfile.TemporaryDirectory() as folder, Servers(Path(folder)) as servers:
        postgres.start(servers, "postgres", 5432, "fsync=off")
        output(BINARY, "mirror", "--once", "--to", postgres.url(5432), env=env)
        assert postgres.sql(5432, "-c", "SELECT on_hand FROM quorate.stock WHERE sku = 'vase'") == "7\n"
    assert refusals(lab, "mirror") == []
