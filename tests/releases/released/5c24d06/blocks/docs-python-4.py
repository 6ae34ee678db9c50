@app.task(queue="reports")
async def year(year: int) -> int:
    months = await app.enqueue_all(
        [month.s(year, number) for number in range(1, 13)], idempotency_key=current_task().id)
    return sum([await result.get() for result in months])
