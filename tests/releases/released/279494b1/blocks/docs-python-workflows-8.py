class Bucket:
    async def encode(self, json):
        return {"object": await store(json)}

    async def decode(self, json):
        return await load(json["object"])

app = Quorate(url, codec=Bucket())
