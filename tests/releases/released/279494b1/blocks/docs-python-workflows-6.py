reply = await run.ask("approve", {"by": "ada"}, timeout=30)
