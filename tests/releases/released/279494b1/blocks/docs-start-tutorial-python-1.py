# shipping.py
from quorate_client import Quorate, Workflow

app = Quorate(["http://127.0.0.1:8080", "http://127.0.0.1:8081", "http://127.0.0.1:8082"])


@app.task
def send_mail(text: str) -> str:
    return f"mailed: {text}"


def buy_label(order_id: str) -> str:
    with open("labels.txt", "a") as labels:
        print(f"bought a label for {order_id}", file=labels)
    return f"label-{order_id}"


@app.workflow
async def ship(ctx: Workflow, order_id: str) -> str:
    label = await ctx.step(buy_label, order_id)
    picker = await ctx.signal("picked")
    return await ctx.call(send_mail, f"{picker} has sent your parcel with {label}")
