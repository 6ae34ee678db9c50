@app.workflow(version=2)
async def fulfil(ctx: Workflow, order_id: str) -> str:
    if ctx.version >= 2:                         # the version with which this run began
        await ctx.step(check_address, order_id)
    ...
