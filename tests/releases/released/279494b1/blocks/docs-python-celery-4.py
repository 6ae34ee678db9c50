@app.workflow
async def chord(ctx: Workflow, n: int) -> int:
    parts = await asyncio.gather(*[ctx.call(add, i, i) for i in range(n)])
    return await ctx.call(total, parts)
