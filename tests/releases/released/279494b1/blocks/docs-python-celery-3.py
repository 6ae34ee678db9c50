@app.workflow
async def group(ctx: Workflow, n: int) -> list[int]:
    return await asyncio.gather(*[ctx.call(add, i, i) for i in range(n)])
