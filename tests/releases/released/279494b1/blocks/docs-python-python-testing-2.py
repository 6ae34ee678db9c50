async def test_fulfil(quorate_test):
    async with quorate_test(app) as env:
        run = await fulfil.start("ord_1")
        await run.signal("picked")
        await env.advance("8d")
        assert await run.get(timeout=10) == "label_1"
