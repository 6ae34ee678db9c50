# flows.py
from quorate_client import Quorate, Workflow

app = Quorate(["http://127.0.0.1:8081", "http://127.0.0.1:8082", "http://127.0.0.1:8083"])

def buy_label(order_id: str) -> str:
    return f"label for {order_id}"

@app.workflow
async def fulfil(ctx: Workflow, order_id: str) -> str:
    label = await ctx.step(buy_label, order_id)
    await ctx.signal("picked", timeout="2d")  # occupies no worker while it waits
    return f"shipped with {label}"
