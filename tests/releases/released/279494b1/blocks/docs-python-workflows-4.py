async for item in run.output(after=cursor):      # the first cursor is None
    print(item.value)
    cursor = item.cursor
