from quorate_client.testing import replay

async def test_open_runs_still_fit():
    await replay(fulfil, json.loads(Path("journals/ord_1.json").read_text()))
