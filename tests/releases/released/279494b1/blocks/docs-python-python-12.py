from quorate_client import Prefix

due = await users.find(status=["open", "late"], order="-total")
page = await users.only("email").find(email=Prefix("ada"))
number = await users.count(status="open")
await users.json_patch("ada", [{"op": "replace", "path": "/total", "value": 900}])  # or ConflictError
await users.put_many({"grace": {"status": "open"}, "alan": {"status": "late"}})
