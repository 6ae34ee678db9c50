if ctx.should_restart and not ctx.is_replaying:
    ctx.restart(cursor)    # the arguments with which the workflow continues
