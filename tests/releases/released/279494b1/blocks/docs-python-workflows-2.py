run = await fulfil.start("ord_1", key="ord_1")
await fulfil.handle("ord_1").signal("picked", {"by": "ada"})
label = await run.get()                          # returns in a week
