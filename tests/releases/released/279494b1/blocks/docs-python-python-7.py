@send_receipt.on_failure
def tell_support(task: RunningTask, error: TaskFailedError) -> None:
    open_ticket(order_id=task.args[0], text=str(error))

@send_receipt.on_success
async def mark_sent(task: RunningTask, result: str) -> None: ...
