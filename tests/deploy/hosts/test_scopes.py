"""Every route and every gRPC call, with every kind of scope. The tokens have the name `own`, and never `other`."""

import re

import grpc
import pytest
from lab import QUICK, Lab, call, nodes, url

AREAS = ["queues", "workflows", "actors", "documents"]
SCOPES = ["checkout", *(f"{area}:{name}" for area in AREAS for name in ("own", "*"))]
AREAS_OF_RESOURCES = {area: [area] for area in AREAS} | {
    "tasks": ["queues"],
    "schedules": ["queues"],
    "collections": ["documents"],
    "feed": ["documents"],
}
ADDRESS = "192.0.2.1:8080"


@pytest.fixture(scope="module")
def lab(tmp_path_factory):
    with Lab(tmp_path_factory.mktemp("scopes")) as lab:
        lab.init(*nodes(1), *QUICK)
        lab.start_node(1)
        lab.wait_ready(1)
        # With the highest role, only the scope can be the reason of a refusal.
        lab.tokens = {scope: lab.token(f"t{number}", scope, role="admin") for number, scope in enumerate(SCOPES)}
        yield lab


def covering(name, *areas):
    return {f"{area}:{pattern}" for area in areas for pattern in (name, "*")}


def allowed_scopes(route, name):
    """The rules of the manual."""
    if route in ("POST /v1/orders", "GET /v1/orders/{id}", "GET /v1/payments/{id}"):
        return {"checkout"}
    if route == "POST /v1/runs/lease":
        return covering(name, "workflows", "actors")
    if route == "POST /v1/runs/commit":
        return covering(name, "workflows")
    resource = re.fullmatch(r"(\w+) /v1/(\w+)(.*)", route)
    if not resource or route == "GET /v1/feed/{part}":
        return set()
    is_whole_list = resource[1] == "GET" and not resource[3]
    return covering("*" if is_whole_list else name, *AREAS_OF_RESOURCES.get(resource[2], []))


def schedule(queue):
    return {"every": "100d", "task": {"queue": queue, "payload": 1}}


def body_of(route, name):
    return {
        "POST /v1/tasks": {"queue": name, "payload": 1},
        "POST /v1/tasks/batch": {"tasks": [{"queue": "own", "payload": 1}, {"queue": name, "payload": 1}]},
        "PUT /v1/schedules/{name}": schedule(name),
        "POST /v1/runs/lease": {"kind": name},
        "POST /v1/runs/commit": {"commits": [{"id": f"w:{name}:1", "lease_token": "0"}]},
    }.get(route, {"unknown": 1} if re.match("(POST|PUT) /v1/(workflows|actors)", route) else None)


@pytest.mark.parametrize("scope", SCOPES)
def test_each_route(lab, scope):
    admin, client = lab.client(url(1)), lab.client(url(1), lab.tokens[scope])
    paths = admin.get("/openapi.json").json()["paths"]
    routes = [(method.upper(), path) for path in paths for method in paths[path] if paths[path][method].get("security")]
    assert len(routes) > 130
    for method, template in routes:
        for name in ("own", "other"):
            route = f"{method} {template}"
            if "/schedules/" in route:
                admin.put(f"/v1/schedules/{name}", json=schedule(name)).raise_for_status()
            path = re.sub(r"\{\w+\}", name, template.replace("/tasks/{id}", f"/tasks/tsk_{name}.1"))
            response = client.request(method, path, json=body_of(route, name))
            if scope in allowed_scopes(route, name):
                assert response.status_code not in (401, 403, 500), (route, name, response.text)
            else:
                assert (response.status_code, response.json().get("code")) == (403, "forbidden"), (route, name)


@pytest.mark.parametrize("scope", SCOPES)
def test_each_grpc_call(lab, scope):
    methods = lab.methods(ADDRESS)
    assert len(methods) >= 29
    with lab.channel(ADDRESS, lab.tokens[scope]) as channel:
        for method in methods.values():
            for name in ("own", "other"):
                allowed = {
                    "TaskService": covering("*" if method.name == "ListQueues" else name, "queues"),
                    "DocumentService": covering(name, "documents"),
                    "OrderService": {"checkout"} if method.name in ("PlaceOrder", "GetOrder") else set(),
                }[method.containing_service.name]
                values = {"queue": name, "collection": name, "id": f"tsk_{name}.1", "payload": "1", "payment_id": "1"}
                fields = {field: value for field, value in values.items() if field in method.input_type.fields_by_name}
                if method.name == "EnqueueTasks":
                    fields = {"tasks": [{"queue": queue, "payload": "1"} for queue in ("own", name)]}
                try:
                    call(channel, method, **fields)
                    code = grpc.StatusCode.OK
                except grpc.RpcError as error:
                    code = error.code()
                assert code != grpc.StatusCode.UNAUTHENTICATED
                assert (code != grpc.StatusCode.PERMISSION_DENIED) == (scope in allowed), (method.name, name, code)


@pytest.mark.parametrize(
    ("scope", "path", "status"),
    [
        ("queues:own", "/v1/tasks?queue=own", 200),
        ("queues:own", "/v1/tasks?queue=other", 403),
        ("queues:own", "/v1/tasks?queue=own&queue=other", 400),
        ("queues:own", "/v1/tasks?queue=own&starting_after=tsk_other.1", 403),
        ("queues:own", "/v1/tasks/tsk_own.eu%2E1", 403),
        ("workflows:own", "/v1/workflows?kind=own", 200),
        ("workflows:own", "/v1/workflows?kind=own&starting_after=w:other:1", 403),
        ("actors:own", "/v1/actors?kind=other", 403),
        ("queues:own", "/v1/schedules?queue=own", 200),
        ("queues:own", "/v1/schedules?queue=other", 403),
        ("workflows:*", "/v1/runs/kinds?type=workflow", 200),
        ("workflows:*", "/v1/runs/kinds?type=actor", 403),
        ("actors:own", "/v1/runs/kinds?type=actor&kind=own", 200),
        ("actors:own", "/v1/runs/kinds?type=actor", 403),
        ("actors:own", "/v1/runs/kinds?kind=own", 403),
        ("actors:own", "/v1/runs/workers?kind=own", 200),
        ("workflows:own", "/v1/runs/workers?kind=other", 403),
        ("documents:own", "/v1/feed/0?types=document", 403),
        ("documents:*", "/v1/feed/0?types=document", 200),
        ("documents:*", "/v1/feed/0?types=document,order", 403),
        ("workflows:*", "/v1/feed/0?types=run", 403),
    ],
)
def test_lists_and_the_feed(lab, scope, path, status):
    lab.client(url(1)).put("/admin/v1/feed", json={"types": ["document", "order", "run"]}).raise_for_status()
    assert lab.client(url(1), lab.tokens[scope]).get(path).status_code == status


def test_schedule_cannot_change_sides(lab):
    admin, client = lab.client(url(1)), lab.client(url(1), lab.tokens["queues:own"])
    for old, new in [("own", "other"), ("other", "own")]:
        admin.put("/v1/schedules/nightly", json=schedule(old)).raise_for_status()
        assert client.put("/v1/schedules/nightly", json=schedule(new)).status_code == 403
    key = {"idempotency-key": "known"}
    admin.post("/v1/schedules/nightly/pause", headers=key).raise_for_status()
    admin.put("/v1/schedules/nightly", json=schedule("own")).raise_for_status()
    assert client.post("/v1/schedules/nightly/pause", headers=key).json()["task"]["queue"] == "own"


def test_run_reaches_only_the_scopes_of_its_worker(lab):
    client = lab.client(url(1), lab.token("parent", "workflows:parent", "queues:child"))
    client.put("/v1/workflows/parent/1", json={}).raise_for_status()
    lease = {"kind": "parent", "wait": "50s", "lease": "10m"}
    assert lab.client(url(1), lab.tokens["actors:*"]).post("/v1/runs/lease", json=lease).status_code == 403
    [run] = client.post("/v1/runs/lease", json=lease).json()["runs"]

    def commit(*ops):
        fields = {"id": run["id"], "lease_token": run["lease_token"], "number": 1}
        return client.post("/v1/runs/commit", json={"commits": [fields | {"ops": [op | {"name": "a"}]} for op in ops]})

    foreign = [
        {"op": "child", "task": {"queue": "other", "payload": 1}},
        {"op": "child", "workflow": {"kind": "other"}},
        {"op": "send", "to": {"workflow": {"kind": "other", "key": "1"}, "signal": "go"}},
        {"op": "send", "to": {"actor": {"kind": "parent", "key": "1"}, "method": "go"}},
    ]
    assert commit(*foreign).status_code == 403
    results = commit(*foreign, {"op": "child", "task": {"queue": "child", "payload": 1}}).json()["results"]
    assert [result.get("code") for result in results] == ["forbidden"] * 4 + [None]


def test_scope_does_not_raise_the_role_and_outlasts_a_move_to_more_shards(lab):
    client = lab.client(url(1), lab.token("reader", "documents:own", role="read"))
    lab.ask("grow", "--shards=6")
    assert client.get("/v1/documents/own").status_code == 200
    assert client.put("/v1/documents/own/1", json=1).status_code == 403


def test_names_are_unique_and_no_route_shows_a_hash(lab):
    for name, words in [("t0", "exists already"), ("admin", "http.tokens")]:
        assert words in lab.run("tokens", "create", name, "--role=read").stderr
    for name, words in [("nobody", "not-found"), ("admin", "http.tokens")]:
        assert words in lab.run("tokens", "revoke", name).stderr
    for path in ("/admin/v1/tokens", "/admin/v1/entities/_catalog/cluster", "/admin/v1/config"):
        assert not re.search("[0-9a-f]{64}", lab.client(url(1)).get(path).raise_for_status().text)
