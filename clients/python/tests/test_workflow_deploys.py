"""After a deploy, a recorded value arrives as its new class, or blocks the run with the name of the field."""

import enum
import uuid
from dataclasses import field, make_dataclass
from typing import Any

import pydantic
import pytest
from typing_extensions import NotRequired, TypedDict

from quorate_client import Actor, Quorate
from quorate_client.testing import ReplayError, replay

Tier = enum.Enum("Tier", {"GOLD": "gold"})
MoreTiers = enum.Enum("Tier", {"IRON": "iron", "GOLD": "gold"})
OtherTiers = enum.Enum("Tier", {"IRON": "iron"})
OLD = {"name": "ada", "tier": "gold", "note": "n"}


def dataclass(*more, tier=Tier, note=True):
    return make_dataclass("Plan", [("name", str), ("tier", tier), *[("note", str)] * note, *more])


def model(tier=Tier, **more):
    return pydantic.create_model("Plan", name=(str, ...), tier=(tier, ...), note=(str, "n"), **more)


def typed_dict(**more):
    return TypedDict("Plan", {"name": str, "tier": Tier, "note": str, **more})


def declare(app, kind, place="everywhere"):
    """One release of a program. Only `place` has the annotation."""

    def at(name):
        return kind if place in (name, "everywhere") else Any

    def bill(plan):
        return plan

    async def mail(plan):
        return plan

    async def child(ctx, plan): ...

    async def subscription(ctx, plan):
        billed = await ctx.step(bill, plan)
        await ctx.step(len, [{"both": (plan, billed)}])
        await ctx.send(workflow, await ctx.call(task, plan))
        await ctx.signal("renew")

    bill.__annotations__ = {"return": at("step")}
    mail.__annotations__ = {"plan": kind, "return": at("child")}
    child.__annotations__ = {"plan": kind}
    subscription.__annotations__ = {"plan": at("input")}
    task, workflow = app.task(mail), app.workflow(child)
    return app.workflow(subscription)


async def journal_of(quorate_test, kind):
    app = Quorate("http://127.0.0.1:1")
    subscription = declare(app, kind)
    async with quorate_test(app) as env:
        run = await subscription.start(subscription.parameters.load([OLD], {})[0][0])
        await env.settle()
        assert (await run.info())["status"] == "waiting"
        return await run.journal()


@pytest.mark.parametrize(
    ("old", "fitting", "misfits"),
    [
        (
            dataclass(),
            [
                dataclass(("coupon", str | None, None), ("tags", list, field(default_factory=list))),
                dataclass(("limits", dataclass(), None), tier=MoreTiers),
                dataclass(("coupon", str, ""), note=False),
            ],
            {
                "coupon": dataclass(("coupon", str)),
                "`tier`": dataclass(tier=OtherTiers),
                "Plan.id": dataclass(("id", uuid.UUID, field(default_factory=uuid.uuid4))),
            },
        ),
        (
            model(),
            [model(coupon=(str | None, None), tier=MoreTiers), model(tags=(list[str], pydantic.Field([], alias="t")))],
            {"coupon": model(coupon=(str, ...)), "tier": model(tier=OtherTiers)},
        ),
        (typed_dict(), [typed_dict(coupon=NotRequired[str])], {"`coupon`": typed_dict(coupon=str)}),
    ],
    ids=["dataclass", "model", "typed dict"],
)
async def test_a_changed_class_fits_an_open_run_or_names_its_field(quorate_test, old, fitting, misfits):
    journal = await journal_of(quorate_test, old)
    for kind in fitting:
        await replay(declare(Quorate(), kind), journal)
    for name, kind in misfits.items():
        for place, text in (("input", "the input"), ("step", "result of `bill:1`")):
            with pytest.raises(ReplayError, match=f"(?s){text}.*{name}"):
                await replay(declare(Quorate(), kind, place), journal)


async def test_a_new_field_with_another_value_than_its_default_is_another_argument(quorate_test):
    app, plan = Quorate("http://127.0.0.1:1"), dataclass()("ada", Tier.GOLD, "n")

    @app.workflow
    async def bill(ctx):
        await ctx.step(repr, plan)

    async with quorate_test(app):
        run = await bill.start()
        await run.get(timeout=10)
        journal = await run.journal()
    plan = dataclass(("coupon", str, ""))("ada", Tier.GOLD, "n", "free")
    with pytest.raises(ReplayError, match="other arguments"):
        await replay(bill, journal)


async def test_a_result_that_never_fitted_its_annotation_stays_as_it_is(quorate_test):
    app, kind = Quorate("http://127.0.0.1:1"), typed_dict()

    def fetch() -> kind:
        return {"tier": Tier.GOLD}

    @app.workflow
    async def sloppy(ctx):
        return await ctx.step(fetch) == {"tier": Tier.GOLD}

    async with quorate_test(app):
        assert await (await sloppy.start()).get(timeout=10) is True


async def test_the_state_of_an_actor_fits_a_changed_class_or_blocks_it_with_the_field(quorate_test):
    app = Quorate("http://127.0.0.1:1")

    def release(kind, initial):
        app.kinds.clear()

        @app.actor(name="account")
        class Account(Actor[kind]):
            def initial(self):
                return initial

            def read(self):
                return repr(self.state)

        return Account

    old = release(typed_dict(), OLD)
    async with quorate_test(app) as env:
        await old.ref("ada").call(old.read)
        new = release(typed_dict(coupon=str), OLD | {"coupon": ""})
        await new.ref("ada").send(new.read)
        await env.settle()
        info = await new.ref("ada").info()
        assert (info["status"], "lacks `coupon`" in info["last_error"]) == ("blocked", True)
        fixed = release(dataclass(("coupon", str, "none")), None)
        await fixed.ref("ada").resume()
        assert "coupon='none'" in await fixed.ref("ada").call(fixed.read)
