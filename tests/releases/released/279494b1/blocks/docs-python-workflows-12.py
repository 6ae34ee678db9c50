async def deliver(parcel: str) -> None:
    label = await ctx.options(name=f"label {parcel}").step(buy_label, parcel)
    await ctx.options(name=f"print {parcel}").step(print_label, label)

await asyncio.gather(*[deliver(parcel) for parcel in parcels])
