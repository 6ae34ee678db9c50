if await ctx.patched("check-address"):
    await ctx.step(check_address, order_id)
