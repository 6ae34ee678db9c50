users = app.collection("users", indexes=[["email"], ["status", "total"], ["address.city"]])
await users.put("ada", {"email": "ada@example.org", "status": "open", "total": 1500})
ada = await users.find_one(email="ada@example.org")  # {"id", "document", "version", …}, or None
page = await users.find(status="open", order="-total", gte=1000, limit=50)
rest = await users.find(status="open", order="-total", gte=1000, starting_after=page["data"][-1]["cursor"])
in_oslo = await users.find({"address.city": "Oslo"})
