from quorate_client.testing import crash_everywhere

async def test_one_label_is_bought():
    async def scenario(env):
        carrier.labels.clear()
        await fulfil.start("ord_1")
        await env.settle()
        assert len(carrier.labels) == 1

    await crash_everywhere(app, scenario)
