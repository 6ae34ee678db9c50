count = await Cart.ref("alice").call(Cart.add, "mug", 2)   # waits for the reply
await Cart.ref("alice").send(Cart.add, "mug", 1)           # waits only until the message is stored
state = await Cart.ref("alice").state()                    # needs no worker
