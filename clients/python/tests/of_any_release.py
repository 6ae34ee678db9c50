"""An app for the clients of several releases. As a script, it calls the workers that its arguments name."""

import functools
import json
import os
import sys
from typing import Literal

import pydantic

from quorate_client import Actor, ApiError, Quorate


class Plan(pydantic.BaseModel):
    customer: str
    seats: int = 1


class Strict(Plan, extra="forbid"):
    pass


class Seat(pydantic.BaseModel):
    kind: Literal["seat"] = "seat"


class Site(pydantic.BaseModel):
    kind: Literal["site"] = "site"


class Tagged(Strict):
    """Pydantic needs the unset tag, so even the argument of a task has `$unset`."""

    unit: Seat | Site = pydantic.Field(discriminator="kind")


def example(model):
    return Tagged(customer="ada", unit=Site()) if model is Tagged else model(customer="ada")


@functools.cache
def declare(app, name, model):
    def echo(plan: model) -> model:
        return plan

    def make() -> model:
        return example(model)

    async def flow(ctx, plan: model) -> model:
        return await ctx.step(echo, plan)

    class Desk(Actor):
        def echo(self, plan: model) -> model:
            return plan

    echoing = app.task(name=f"{name}.echo", queue=name)(echo)
    making = app.task(name=f"{name}.make", queue=name)(make)
    workflow = app.workflow(name=f"{name}.flow")(flow)
    app.actor(name=f"{name}.desk")(Desk)
    return {
        "result": lambda key: making.delay().wait(60),
        "task": lambda key: echoing.with_options(idempotency_key=f"{name}-{key}").delay(make()).wait(60),
        "batch": lambda key: app.sync.enqueue_all([echoing.s(make())] * 2, idempotency_key=name + key)[1].wait(60),
        "workflow": lambda key: workflow.start(make(), key=key).wait(60),
        "actor": lambda key: Desk.ref("a").with_options(idempotency_key=key).call(Desk.echo, make()),
    }


def outcome(worker, model, way, key):
    model = globals()[model]
    try:
        got = declare(app, f"{worker}.{model.__name__}", model)[way](key)
    except ApiError as error:
        return error.code
    return "ok" if type(got) is model and got.model_dump() == example(model).model_dump() else repr(got)


app = Quorate(timeout=60)
if __name__ == "__main__":
    print(json.dumps([outcome(*call) for call in json.loads(sys.argv[1])]))
else:
    for one in (Plan, Strict, Tagged):
        declare(app, f"{os.environ['RELEASE']}.{one.__name__}", one)
