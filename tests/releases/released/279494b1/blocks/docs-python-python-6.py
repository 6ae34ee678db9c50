@app.before_task
def tag(task: RunningTask) -> None:
    sentry_sdk.set_tag("task", task.name)

@app.after_task
def count(task: RunningTask, error: BaseException | None) -> None: ...
