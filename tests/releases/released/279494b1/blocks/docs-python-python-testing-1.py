async def test_reminder(quorate_test):
    async with quorate_test(app) as env:
        result = await remind.apply_async("ord_1", countdown="3d")
        await env.advance("3d")
        assert await result.get() == "sent"
