@app.workflow
async def chain(ctx: Workflow, x: int) -> int:
    x = await ctx.call(add, x, 2)
    x = await ctx.call(add, x, 4)
    return await ctx.call(add, x, 8)
