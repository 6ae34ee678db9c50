cart, version = await app.documents.get_with_version("carts", "alice")
await app.documents.patch("carts", "alice", {"coupon": "XMAS"}, if_version=version)
