"""An actor's state passes between versions of its class, and a caller learns that an actor is blocked."""

from dataclasses import dataclass, field
from datetime import datetime, timezone
from decimal import Decimal
from typing import Any, Literal

import pydantic
import pytest

from quorate_client import Actor, Quorate


@dataclass
class Total:
    total: int = 0


@dataclass
class ByMetric:
    by_metric: dict[str, Decimal] = field(default_factory=dict)


@dataclass
class Plan:
    name: Literal["free"] = "free"


class Model(pydantic.BaseModel):
    total: int = 0


def loaded(annotation: Any, stored: Any, *, version: int, stored_version: int, upgraded: Any = None) -> Any:
    @Quorate("http://127.0.0.1:1").actor(version=version)
    class Usage(Actor[annotation]):
        def upgrade(self, state: Any, version: int) -> Any:
            return upgraded

    return Usage._definition.instance("a", stored, stored_version, now=datetime.now(timezone.utc), message_id="").state


@pytest.mark.parametrize(
    ("annotation", "stored", "reason"),
    [
        (Total, {"by_metric": {"calls": 12}}, "`state.total` is not stored"),
        (Model, {"by_metric": {"calls": 12}}, "`state.total` is not stored"),
        (dict[str, list[Total]], {"a": [{"sum": 12}]}, "`state.a.0.total` is not stored"),
        (Total, {"total": {"calls": 12}}, "`total`: expected int"),
        (int, {"total": 12}, "expected int"),
        (Total, [12], "expected dict"),
    ],
)
def test_newer_state_with_a_removed_or_changed_field_is_refused(annotation: Any, stored: Any, reason: str) -> None:
    with pytest.raises(TypeError, match=f"cannot read the state of version 2: {reason}"):
        loaded(annotation, stored, version=1, stored_version=2)


@pytest.mark.parametrize(
    ("annotation", "stored", "expected"),
    [
        (Total, {"total": 12, "limit": 5}, Total(12)),
        (Model, {"total": 12, "limit": 5, "$unset": [["limit"]]}, Model(total=12)),
        (dict[int, list[Total]], {"1": [{"total": 12, "limit": 5}]}, {1: [Total(12)]}),
        (Plan, {"name": "paid"}, Plan("paid")),
    ],
)
def test_newer_state_with_additions_is_read(annotation: Any, stored: Any, expected: Any) -> None:
    assert loaded(annotation, stored, version=1, stored_version=2) == expected


@pytest.mark.parametrize("upgraded", [{"by_metric": {"calls": "12"}}, ByMetric({"calls": Decimal(12)})])
def test_result_of_upgrade_gets_the_type_of_the_state(upgraded: Any) -> None:
    state = loaded(ByMetric, {"total": 12}, version=2, stored_version=1, upgraded=upgraded)
    assert state == ByMetric({"calls": Decimal(12)})


def test_result_of_upgrade_that_does_not_fit_is_refused() -> None:
    with pytest.raises(TypeError, match="the result of `upgrade` does not fit"):
        loaded(ByMetric, {"total": 12}, version=2, stored_version=1, upgraded=12)


async def test_timeout_of_a_call_says_that_the_actor_is_blocked(quorate_test: Any) -> None:
    app = Quorate("http://127.0.0.1:1")

    @app.actor(retries=0)
    class Broken(Actor[None]):
        def work(self) -> None:
            raise OSError("down")

    async with quorate_test(app) as env:
        await Broken.ref("a").send(Broken.work)
        await env.settle()
        with pytest.raises(TimeoutError, match=r"(?s)is blocked.*is stored.*ref\.resume\(\).*OSError: down"):
            await Broken.ref("a", timeout=0.1).call(Broken.work)
        assert (await Broken.ref("a").info())["waiting"] == 2
