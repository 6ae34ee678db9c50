if ctx.should_restart:
    ctx.restart(cursor)
