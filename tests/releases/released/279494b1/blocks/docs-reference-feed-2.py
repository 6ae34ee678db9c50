for part in (await app.feed.get())["parts"]:
    async for page in app.feed.read(part["part"], cursor=saved or "snapshot", include=["state"], follow=False):
        await store(page["data"], page["cursor"])
