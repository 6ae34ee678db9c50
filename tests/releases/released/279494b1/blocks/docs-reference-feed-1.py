@app.consumer("search", types=["document"], start="snapshot")
async def index(changes: list[Change]) -> None:
    for change in changes:
        if change["state_version"] is None:
            await search.delete(change["id"])
        else:
            await search.put(change["id"], change["state"])
