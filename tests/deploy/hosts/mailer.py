"""The app of the worker. It has its addresses, its token and its authority from the environment."""

from quorate_client import Quorate

app = Quorate()


@app.task(queue="mail")
def greet(name: str) -> str:
    return f"Hello, {name}"


@app.task(queue="billing")
def charge(name: str) -> str:
    return name


@app.workflow
async def welcome(ctx, name: str) -> str:
    return await ctx.call(greet if name != "payer" else charge, name)
