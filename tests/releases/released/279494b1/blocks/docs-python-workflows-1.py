# shop.py
import asyncio
from quorate_client import Quorate, Workflow

app = Quorate("http://127.0.0.1:8080")

@app.workflow
async def fulfil(ctx: Workflow, order_id: str) -> str:
    ctx.on_failure(cancel_label, order_id)       # comes first, because the step may fail halfway
    label = await ctx.step(buy_label, order_id)
    await ctx.signal("picked", timeout="2d")
    await asyncio.gather(*[ctx.call(notify, order_id, way) for way in ("mail", "sms")])
    await ctx.sleep("7d")
    await ctx.step(ask_for_review, order_id)
    return label
